// Idem-middleware creates Idem's schema in PostgreSQL, or prints its SQL for a migration tool:
//
//	go run idem.invalid/middleware/idem/cmd/idem-middleware init --print --single-statement
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"idem.invalid/middleware/idem/internal/driver"
)

const help = `Usage: idem-middleware init [URI] [OPTION...]

Creates PostgreSQL's schema.

  --store URI          the store
  --role ROLE          let the application's role use it
  --print              only print the SQL
  --single-statement   with --print: one statement, for a migration tool
  --upgrade            upgrade an existing schema

The default store is $IDEM_STORE_URI, which keeps a password out of the command line.
Exit codes: 2 wrong usage, 3 the store cannot be used.
`

const (
	exitUsage = 2
	exitStore = 3
)

func parse(words []string) (uri string, options driver.SchemaOptions, err error) {
	flags := flag.NewFlagSet("", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.StringVar(&uri, "store", "", "")
	flags.StringVar(&options.Role, "role", "", "")
	flags.BoolVar(&options.Print, "print", false, "")
	flags.BoolVar(&options.SingleStatement, "single-statement", false, "")
	flags.BoolVar(&options.Upgrade, "upgrade", false, "")

	// flags.Parse stops at a positional argument, so save that argument and parse the rest.
	var others []string
	for err = flags.Parse(words); err == nil && flags.NArg() > 0; {
		others = append(others, flags.Arg(0))
		err = flags.Parse(flags.Args()[1:])
	}
	if err != nil {
		return "", options, err
	}
	if uri == "" && len(others) == 2 {
		uri, others = others[1], others[:1]
	}
	uri = cmp.Or(uri, os.Getenv("IDEM_STORE_URI"))
	if uri == "" && options.Print {
		uri = "postgres://"
	}
	switch {
	case len(others) == 0 || others[0] != "init":
		err = errors.New("begin with the command init")
	case len(others) > 1:
		err = errors.New("there are too many arguments")
	case options.SingleStatement && !options.Print:
		err = errors.New("--single-statement needs --print")
	case !strings.HasPrefix(uri, "postgres"):
		err = errors.New("name a postgres:// store with --store URI, or in IDEM_STORE_URI")
	}
	return uri, options, err
}

func main() {
	uri, options, err := parse(os.Args[1:])
	if errors.Is(err, flag.ErrHelp) {
		fmt.Print(help)
		return
	}
	if err != nil {
		// Hide any URI in the error message, because it may contain a password.
		message := regexp.MustCompile(`://\S+`).ReplaceAllString(err.Error(), "://...")
		fmt.Fprintf(os.Stderr, "idem: %s\n\n%s", message, help)
		os.Exit(exitUsage)
	}
	report, err := driver.MakeSchema(context.Background(), uri, options)
	if err == nil {
		_, err = fmt.Print(report)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "idem:", err)
		os.Exit(exitStore)
	}
}
