package secure

import (
	"crypto/x509"
	"encoding/asn1"
	"strings"
	"testing"
)

func TestSubjectIsPrintedAsInJava(t *testing.T) {
	t.Parallel()
	one := func(id asn1.ObjectIdentifier, tag int, value string) attributeSET {
		return attributeSET{{id, asn1.RawValue{Tag: tag, Bytes: []byte(value)}}}
	}
	x500 := func(n int, value string) attributeSET {
		return one(asn1.ObjectIdentifier{2, 5, 4, n}, asn1.TagUTF8String, value)
	}
	pilot := func(n int, value string) attributeSET {
		return one(asn1.ObjectIdentifier{0, 9, 2342, 19200300, 100, 1, n}, asn1.TagIA5String, value)
	}
	for want, subject := range map[string][]attributeSET{
		"CN=a,OU=b,O=c,L=d,ST=e,C=DE":      {x500(6, "DE"), x500(8, "e"), x500(7, "d"), x500(10, "c"), x500(11, "b"), x500(3, "a")},
		"C=DE,CN=ä":                        {x500(3, "ä"), x500(6, "DE")},
		"UID=u,DC=example,DC=com":          {pilot(25, "com"), pilot(25, "example"), pilot(1, "u")},
		`CN=\ a\,OU\=b\+\#\;\"\\\<\>\00\ `: {x500(3, " a,OU=b+#;\"\\<>\x00 ")},
		"1.2.840.113549.1.9.1=#1603614062": {one(asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 1}, asn1.TagIA5String, "a@b")},
		"CN=a+OU=b":                        {append(x500(3, "a"), x500(11, "b")...)},
		"":                                 {},
	} {
		raw, err := asn1.Marshal(subject)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := Mapping(nil).Principal(&x509.Certificate{RawSubject: raw}); err != nil || got != want {
			t.Errorf("got %s, want %s; %v", got, want, err)
		}
	}
	if _, err := Mapping(nil).Principal(&x509.Certificate{}); err == nil {
		t.Error("a certificate without a subject has a principal")
	}
}

func TestMappingRules(t *testing.T) {
	t.Parallel()
	const list = `RULE:^CN=(.*?),OU=Service.*$/$1/L, RULE:^CN=(.*?),O=(.*)$/$1@$2/U,` + "\n DEFAULT"
	for _, c := range []struct{ rules, subject, want string }{
		{list, "CN=Ann,OU=Service,O=x", "ann"},
		{list, "CN=Ann,O=x", "ANN@X"},
		{list, "OU=y", "OU=y"},
		{"", "CN=a", "CN=a"},
		{`RULE:^CN=(\w{1,3})\/(.*)$/$2\/$1_x/`, "CN=a/b", "b/a_x"},
		{`RULE:CN=(?<n>.*)/${n}$12$3\$/`, "CN=a", "aa2$3$"},
		{`RULE:CN=admin/root/,DEFAULT`, "CN=admin2", "CN=admin2"},
		{`RULE:CN=a|CN=b/root/`, "CN=ax", "no rule"},
		{`RULE:a/b`, "", "want DEFAULT or RULE"},
		{`default`, "", "want DEFAULT or RULE"},
		{`RULE:(?!a)/b/`, "", "without lookaround"},
	} {
		m, err := ParseMapping(c.rules)
		got := ""
		if err == nil {
			got, err = m.apply(c.subject)
		}
		if err == nil && got != c.want || err != nil && (len(c.want) < 7 || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s on %s: got %q, %v; want %q", c.rules, c.subject, got, err, c.want)
		}
	}
}
