package acl

import (
	"encoding/binary"
	"net/netip"
	"strconv"
	"strings"
)

// maxHostBytes is the length of the longest address in the form of FormatHost.
const maxHostBytes = 39

// FormatHost returns the text that the host of an ACL must equal to match a client's address. Kafka compares it with
// Java's form of the address, in which IPv6 has all eight groups (0:0:0:0:0:0:0:1) and an IPv4-mapped address is IPv4.
// The zone of an address is dropped, because it differs between brokers.
func FormatHost(address string) string { return string(appendHost(nil, address)) }

func appendHost(b []byte, address string) []byte {
	if strings.IndexByte(address, ':') < 0 {
		return append(b, address...)
	}
	bare, _, _ := strings.Cut(address, "%")
	ip, err := netip.ParseAddr(bare)
	switch {
	case err != nil:
		return append(b, address...)
	case ip.Is4In6():
		return ip.Unmap().AppendTo(b)
	}
	raw := ip.As16()
	for at := 0; at < len(raw); at += 2 {
		if at > 0 {
			b = append(b, ':')
		}
		b = strconv.AppendUint(b, uint64(binary.BigEndian.Uint16(raw[at:])), 16)
	}
	return b
}
