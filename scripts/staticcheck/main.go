// The linter of Idem's Go: staticcheck, with the analyzers of "go vet" added. In one program they load each package once.
package main

import (
	"os"

	"golang.org/x/tools/go/analysis/passes/scannererr"
	"golang.org/x/tools/go/analysis/passes/sqlrowserr"
	"golang.org/x/tools/go/analysis/suite/vet"
	"honnef.co/go/tools/lintcmd"
	"honnef.co/go/tools/simple"
	"honnef.co/go/tools/staticcheck"
	"honnef.co/go/tools/stylecheck"
	"honnef.co/go/tools/unused"
)

func main() {
	command := lintcmd.NewCommand("staticcheck")
	command.ParseFlags(os.Args[1:])
	command.AddAnalyzers(simple.Analyzers...)
	command.AddAnalyzers(staticcheck.Analyzers...)
	command.AddAnalyzers(stylecheck.Analyzers...)
	command.AddAnalyzers(unused.Analyzer)
	for _, analyzer := range vet.Suite {
		// These two are newer than the vet of Go 1.27, and older tests fail the first.
		if analyzer != scannererr.Analyzer && analyzer != sqlrowserr.Analyzer {
			command.AddBareAnalyzers(analyzer)
		}
	}
	command.Run()
}
