package bucket

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/objectstore/s3store"
)

const (
	providerKey     = "s3.credentials.provider.class"
	stsPrefix       = "s3.credentials.provider.sts."
	assumeRoleClass = "AwsAssumeRoleCredentialsProvider"
)

func (b *Bucket) newCredentials(c plugin.Config, transport http.RoundTripper) (*credentials.Credentials, error) {
	class := strings.TrimSpace(c.String(providerKey))
	class = class[strings.LastIndexByte(class, '.')+1:]
	chain := chainOf(class, b.roleTransport)
	switch {
	case chain == nil:
		return nil, fmt.Errorf("%s: the Java class %s cannot be loaded; remove the key, or use %s", providerKey, class, assumeRoleClass)
	case c.Has("aws.access.key.id") != c.Has("aws.secret.access.key"):
		return nil, errors.New("set both aws.access.key.id and aws.secret.access.key, or neither")
	case c.Has(stsPrefix+"role.arn") != (class == assumeRoleClass):
		return nil, fmt.Errorf("set both %srole.arn and %s=%s, or neither", stsPrefix, providerKey, assumeRoleClass)
	}
	base := credentials.New(chain)
	if c.Has("aws.access.key.id") {
		base = credentials.NewStaticV4(c.String("aws.access.key.id"), c.String("aws.secret.access.key"), "")
	}
	if class != assumeRoleClass {
		return base, nil
	}
	return credentials.New(&assumedRole{base: base, STSAssumeRole: credentials.STSAssumeRole{
		Client:      &http.Client{Transport: transport, Timeout: s3store.CredentialTimeout},
		STSEndpoint: cmp.Or(c.String(stsPrefix+"endpoint"), amazonURL("sts", c)),
		Options: credentials.STSAssumeRoleOptions{
			Location: c.String("s3.region"), RoleARN: c.String(stsPrefix + "role.arn"),
			RoleSessionName: c.String(stsPrefix + "role.session.name"), ExternalID: c.String(stsPrefix + "role.external.id"),
		},
	}}), nil
}

// chainOf returns the sources that stand for a class of the AWS SDK for Java, or nil.
func chainOf(class string, role http.RoundTripper) *s3store.Chain {
	missing := errors.New("found no credentials; set aws.access.key.id and aws.secret.access.key, or give the worker a role")
	switch class {
	case "", "DefaultAWSCredentialsProviderChain", "DefaultCredentialsProvider", assumeRoleClass:
		return &s3store.Chain{Variables: true, Profile: true, Role: role, Missing: missing}
	case "EnvironmentVariableCredentialsProvider":
		return &s3store.Chain{Variables: true, Missing: missing}
	case "ProfileCredentialsProvider":
		return &s3store.Chain{Profile: true, Missing: missing}
	case "InstanceProfileCredentialsProvider", "ContainerCredentialsProvider", "EC2ContainerCredentialsProviderWrapper",
		"WebIdentityTokenCredentialsProvider", "WebIdentityTokenFileCredentialsProvider":
		return &s3store.Chain{Role: role, Missing: missing}
	}
	return nil
}

// assumedRole assumes a role with credentials that may themselves expire.
type assumedRole struct {
	credentials.STSAssumeRole
	base *credentials.Credentials
}

// RetrieveWithCredContext implements [credentials.Provider].
func (r *assumedRole) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	value, err := r.base.GetWithContext(cc)
	if err == nil {
		r.Options.AccessKey, r.Options.SecretKey, r.Options.SessionToken = value.AccessKeyID, value.SecretAccessKey, value.SessionToken
		value, err = r.STSAssumeRole.RetrieveWithCredContext(cc)
	}
	if err != nil {
		return value, fmt.Errorf("assume the role %s: %w", r.Options.RoleARN, err)
	}
	return value, nil
}
