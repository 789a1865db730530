package engine

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
)

// loadCertificates returns what all connections to Redis share. Without ca, the system's
// authorities count.
func loadCertificates(verifies bool, ca, cert, key string) (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: !verifies}
	if ca != "" {
		text, err := os.ReadFile(ca)
		if err != nil {
			return nil, fmt.Errorf("cannot use ca=%s: %s", ca, explain(err))
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("cannot use ca=%s: it has no certificate in PEM", ca)
		}
	}
	if cert != "" {
		pair, err := tls.LoadX509KeyPair(cert, cmp.Or(key, cert))
		if err != nil {
			return nil, fmt.Errorf("cannot use cert=%s with key=%s: %s", cert, key, explain(err))
		}
		// Like OpenSSL, it sends the certificate whichever authorities the server names.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &pair, nil
		}
	}
	return config, nil
}

// configureHandshake accepts a certificate with any of the names. Without names, only its authority
// counts.
func configureHandshake(trust *tls.Config, sentName string, names []string) *tls.Config {
	config := trust.Clone()
	config.ServerName = sentName
	if !trust.InsecureSkipVerify {
		config.InsecureSkipVerify = true // Go's own check takes only the name that is sent.
		config.VerifyConnection = func(state tls.ConnectionState) error {
			return verify(state.PeerCertificates, trust.RootCAs, names)
		}
	}
	return config
}

// verify takes the server's chain, which crypto/tls never leaves empty.
func verify(chain []*x509.Certificate, roots *x509.CertPool, names []string) error {
	options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
	for _, certificate := range chain[1:] {
		options.Intermediates.AddCert(certificate)
	}
	if _, err := chain[0].Verify(options); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	var err error
	for _, name := range names {
		if err = chain[0].VerifyHostname(name); err == nil {
			break
		}
	}
	return err
}
