// Prints whether name constraints allow each certificate. Each root must precede its certificates.
package main

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
)

func load(path string) *x509.Certificate {
	text, err := os.ReadFile(path)
	if err != nil {
		panic(err)
	}
	block, _ := pem.Decode(text)
	certificate, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		panic(err)
	}
	return certificate
}

func main() {
	roots := x509.NewCertPool()
	for _, path := range os.Args[1:] {
		certificate := load(path)
		if certificate.IsCA {
			roots.AddCert(certificate)
			continue
		}
		var invalid x509.CertificateInvalidError
		_, err := certificate.Verify(x509.VerifyOptions{Roots: roots})
		switch {
		case err == nil:
			fmt.Println("OK")
		case errors.As(err, &invalid) && invalid.Reason == x509.CANotAuthorizedForThisName:
			fmt.Println("REFUSED")
		default:
			fmt.Println(err)
		}
	}
}
