package idem_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// mayMount lets a process mount its own file systems, without being root.
var mayMount = &syscall.SysProcAttr{
	Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS,
	UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
	GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
}

func limitTemporaryDirectory(t *testing.T, megabytes int) {
	directory := t.TempDir()
	expect(t, syscall.Mount("tmpfs", directory, "tmpfs", 0, fmt.Sprintf("size=%dm", megabytes)), nil)
	t.Cleanup(func() { syscall.Unmount(directory, syscall.MNT_DETACH) })
	t.Setenv("TMPDIR", directory)
}

// expectUploadsToFit sends uploads to handlers that begin together, and keep their files until all have been saved.
func expectUploadsToFit(t *testing.T, count, megabytes int) {
	var begun, saved sync.WaitGroup
	begun.Add(count)
	saved.Add(count)
	s := start(t, setup{}, func(_ *service, w http.ResponseWriter, r *http.Request) {
		begun.Done()
		begun.Wait()
		file := must(os.CreateTemp("", "upload"))
		defer file.Close()
		size, err := io.Copy(file, r.Body)
		saved.Done()
		saved.Wait()
		fmt.Fprint(w, size, err)
	})
	body, answers := strings.Repeat("x", megabytes<<20), []<-chan answer{}
	for n := range count {
		answers = append(answers, s.postLater(s.request(body, "Idempotency-Key", fmt.Sprint("upload-", n))))
	}
	for _, each := range answers {
		expect(t, receive(t, each).body, fmt.Sprint(len(body), nil))
	}
}

func TestUploadsFitIntoASmallDirectoryAsWithoutIdem(t *testing.T) {
	if runAlone(t, mayMount) {
		limitTemporaryDirectory(t, 64)
		expectUploadsToFit(t, 5, 12)
	}
}

func TestTheCopiesOfUploadsMakeRoomAsTheHandlersReadThem(t *testing.T) {
	if runAlone(t, mayMount) {
		limitTemporaryDirectory(t, 192)
		expectUploadsToFit(t, 14, 12)
	}
}
