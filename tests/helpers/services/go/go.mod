module service

go 1.27.0

require (
	github.com/lib/pq v1.10.7
	idem.invalid/idem v0.15.0
)

replace github.com/lib/pq => /usr/share/gocode/src/github.com/lib/pq
