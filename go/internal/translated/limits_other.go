//go:build !linux

package translated

// fitsLimits knows no limits on other systems.
func fitsLimits(uint64) bool { return true }
