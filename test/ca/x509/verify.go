// Prints a verdict on each certificate in each directory, given its root.pem and crl.pem.
package main

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func read(dir, name string) []byte {
	block, _ := pem.Decode(must(os.ReadFile(dir + "/" + name + ".pem")))
	return block.Bytes
}

func main() {
	for _, dir := range os.Args[1:] {
		root := must(x509.ParseCertificate(read(dir, "root")))
		list := must(x509.ParseRevocationList(read(dir, "crl")))
		must(0, list.CheckSignatureFrom(root))
		roots := x509.NewCertPool()
		roots.AddCert(root)
		for _, name := range []string{"wiki.lab", "ca.lab", "old.lab"} {
			leaf := must(x509.ParseCertificate(read(dir, name)))
			must(leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: name}))
			verdict := "OK"
			for _, entry := range list.RevokedCertificates {
				if entry.SerialNumber.Cmp(leaf.SerialNumber) == 0 {
					verdict = "REVOKED"
				}
			}
			fmt.Println(verdict)
		}
	}
}
