module idem.invalid/tools

go 1.27.0

tool github.com/ncruces/wasm2go

require (
	github.com/ncruces/wasm2go v0.5.0 // indirect
	golang.org/x/tools v0.54.0 // indirect
)
