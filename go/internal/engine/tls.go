package engine

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
)

// loadCertificates returns the TLS settings that all connections to Redis share. If ca is empty, the
// system's certificate authorities are trusted.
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
		// Like OpenSSL, send the client certificate regardless of which authorities the server
		// asks for.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &pair, nil
		}
	}
	return config, nil
}

// configureHandshake returns TLS settings that accept a certificate for any of the names. If names is
// empty, only the certificate's chain is checked.
func configureHandshake(trust *tls.Config, sentName string, names []string) *tls.Config {
	config := trust.Clone()
	config.ServerName = sentName
	if !trust.InsecureSkipVerify {
		// Replace Go's certificate check with verify(). Go's check accepts only ServerName, but
		// any name in "names" must be accepted.
		config.InsecureSkipVerify = true
		config.VerifyConnection = func(state tls.ConnectionState) error {
			return verify(state.PeerCertificates, trust.RootCAs, names)
		}
	}
	return config
}

// verify checks the server's certificate chain and name. crypto/tls never passes an empty chain.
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
