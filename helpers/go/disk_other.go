//go:build !linux

package idem

import "os"

// On other systems, a body's file takes whatever room the disk has, and keeps it until it is closed.

func hasRoom(string) bool { return true }

func freeStart(*os.File, int64) {}
