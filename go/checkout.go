package idem

// This file exists only in a clone of Idem's repository. "go generate" adds the engine and the other
// files that the module needs to compile.

//go:generate python3 -B pack.py --in-place

import (
	"crypto/sha256"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
)

// Only warn if the generated engine is older than its sources. A compiled program must still start
// after a "git pull" has changed those sources.
func init() {
	if err := checkEngine(); err != nil {
		slog.Warn(err.Error())
	}
}

// checkEngine compares the engine with the sources in the clone. A vendored or deployed copy has no
// clone, and passes.
func checkEngine() error {
	_, file, _, _ := runtime.Caller(0)
	module := filepath.Dir(file)
	if _, err := os.Stat(filepath.Join(module, "../wasm/recipe/engine.py")); err != nil {
		return nil
	}
	for line := range strings.Lines(engineSources) {
		digest, name, _ := strings.Cut(strings.TrimSpace(line), "  ")
		data, err := os.ReadFile(filepath.Join(module, "..", name))
		if err != nil || fmt.Sprintf("%x", sha256.Sum256(data)) != digest {
			return fmt.Errorf("idem: the engine is older than %s. Run: go generate -C %q", name, module)
		}
	}
	return nil
}
