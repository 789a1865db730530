package engine

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"idem.invalid/middleware/idem/internal/wire"
)

// The options of libpq that pgconn knows, or that applyOption translates or drops. The engine
// refuses all others, such as sslcrl, because to ignore one could mean fewer checks of the server.
const honouredOptions = "application_name channel_binding client_encoding dbname " +
	"fallback_application_name gssencmode keepalives keepalives_count keepalives_idle " +
	"keepalives_interval options passfile password require_auth service ssl_max_protocol_version " +
	"ssl_min_protocol_version sslcert sslcertmode sslcompression sslkey sslmode sslnegotiation " +
	"sslpassword sslrootcert sslsni target_session_attrs tcp_user_timeout user"

var (
	quoter      = strings.NewReplacer(`\`, `\\`, `'`, `\'`)
	tlsVersions = map[string]uint16{
		"TLSv1":   tls.VersionTLS10,
		"TLSv1.1": tls.VersionTLS11,
		"TLSv1.2": tls.VersionTLS12,
		"TLSv1.3": tls.VersionTLS13,
	}

	// configureLogin reads these environment variables, because pgconn does not. The engine usually
	// reads them, but not if the URI or PGSERVICE names a libpq service.
	unreadVariables = map[string]string{
		"gssencmode":               "PGGSSENCMODE",
		"hostaddr":                 "PGHOSTADDR",
		"ssl_max_protocol_version": "PGSSLMAXPROTOCOLVERSION",
		"ssl_min_protocol_version": "PGSSLMINPROTOCOLVERSION",
	}
)

// configureLogin turns libpq's options into pgconn's. Its errors never have a password.
func configureLogin(options []wire.Field) (*pgconn.Config, error) {
	var text strings.Builder
	// Turn off pgconn's connect timeout, even if the environment or a libpq service file sets one.
	// The engine enforces its own timeout.
	text.WriteString("connect_timeout=0")
	for _, option := range options {
		fmt.Fprintf(&text, " %s='%s'", option.Name, quoter.Replace(option.Value))
	}
	config, err := pgconn.ParseConfig(text.String())
	var refusal *pgconn.ParseConfigError
	if errors.As(err, &refusal) {
		refusal.ConnString = ""
		return nil, errors.New(strings.TrimPrefix(refusal.Error(), "cannot parse ``: "))
	} else if err != nil {
		return nil, err
	}
	for name, variable := range unreadVariables {
		if value := os.Getenv(variable); value != "" && config.RuntimeParams[name] == "" {
			config.RuntimeParams[name] = value
		}
	}
	for _, name := range slices.Sorted(maps.Keys(config.RuntimeParams)) {
		if err := applyOption(config, name); err != nil {
			return nil, err
		}
	}
	for _, each := range listTLSConfigs(config) {
		// Refuse verify-ca with the system's authorities: anybody can get a certificate from
		// them, and verify-ca does not check the server's name.
		if each.VerifyPeerCertificate != nil && each.RootCAs == nil {
			return nil, errors.New("sslmode=verify-ca needs a root certificate: set sslrootcert, " +
				"or use verify-full")
		}
		verifies := each.VerifyPeerCertificate != nil || !each.InsecureSkipVerify
		if path := findRevocationList(); path != "" && verifies {
			return nil, fmt.Errorf("the list of revoked certificates in %s is not supported by pgx", path)
		}
	}
	return config, nil
}

// findRevocationList returns the path of libpq's default for sslcrl, or "" if that file does not exist.
func findRevocationList() string {
	home, err := os.UserHomeDir()
	path := filepath.Join(home, ".postgresql", "root.crl")
	if runtime.GOOS == "windows" {
		path = filepath.Join(os.Getenv("APPDATA"), "postgresql", "root.crl")
	}
	if _, missing := os.Stat(path); err != nil || missing != nil {
		return ""
	}
	return path
}

// applyOption translates, drops or refuses an option that is unknown to pgconn. pgconn would send such
// an option to the server. The option may come from a libpq service file.
func applyOption(config *pgconn.Config, name string) error {
	parameters := config.RuntimeParams
	value := parameters[name]
	switch name {
	case "application_name", "client_encoding", "options", "timezone":
		return nil
	case "hostaddr":
		// For a Unix socket, pgconn would not call LookupFunc, and so would ignore hostaddr.
		if network, _ := pgconn.NetworkAddress(config.Host, config.Port); network == "unix" {
			return errors.New("with a PostgreSQL service file, hostaddr also needs the parameter host")
		}
		config.LookupFunc = func(context.Context, string) ([]string, error) {
			return []string{value}, nil
		}
	case "fallback_application_name":
		parameters["application_name"] = cmp.Or(parameters["application_name"], value)
	case "ssl_min_protocol_version", "ssl_max_protocol_version":
		version, isKnown := tlsVersions[value]
		if !isKnown {
			return fmt.Errorf("%s must be TLSv1.2 or TLSv1.3", name)
		}
		for _, each := range listTLSConfigs(config) {
			if name == "ssl_min_protocol_version" {
				each.MinVersion = version
			} else {
				each.MaxVersion = version
			}
		}
	case "gssencmode":
		if value == "require" {
			return errors.New("gssencmode=require is not supported by pgx")
		}
	case "keepalives", "keepalives_count", "keepalives_idle", "keepalives_interval",
		"tcp_user_timeout", "sslcompression":
		// Ignore these options. Each connection already has keepalives, the engine limits each
		// statement's time, and Go's TLS never compresses.
	default:
		return fmt.Errorf("the option %s is not supported by pgx", name)
	}
	delete(parameters, name)
	return nil
}

// listTLSConfigs also returns the TLS settings of fallbacks, such as the second try of sslmode=allow.
func listTLSConfigs(config *pgconn.Config) []*tls.Config {
	all := []*tls.Config{config.TLSConfig}
	for _, fallback := range config.Fallbacks {
		all = append(all, fallback.TLSConfig)
	}
	return slices.DeleteFunc(all, func(each *tls.Config) bool { return each == nil })
}

// describeLoginFault omits pgconn's description of the server, because the engine's message already has
// one. With sslmode=prefer or allow there can be two tries. Both errors are reported, because either
// may have the reason that the user needs.
func describeLoginFault(err error) wire.Writer {
	var failure *pgconn.ConnectError
	if errors.As(err, &failure) {
		err = failure.Unwrap()
	}
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return describeFault(err)
	}
	var code, words string
	var reasons []string
	for _, try := range joined.Unwrap() {
		// Drop the previous connection attempt's error if the server only refused TLS. That
		// refusal is harmless, because pgconn has then tried again.
		if strings.HasSuffix(words, "server refused TLS connection") {
			reasons = reasons[:len(reasons)-1]
		}
		code, words = classify(cmp.Or(errors.Unwrap(try), try))
		reasons = append(reasons, words)
	}
	return wire.Writer{}.Text(code).Text(strings.Join(slices.Compact(reasons), "; then: "))
}
