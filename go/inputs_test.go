// Stored fingerprints depend on how a job's input is encoded. The expected encodings below come from
// version 0.11.0, so never change them.

package idem_test

import (
	"encoding/json"
	"math/big"
	"net/netip"
	"testing"
	"time"
)

type address struct{ City string }

type parcel struct {
	address
	ID      int       `json:"id"`
	Cents   int64     `json:"cents,string"`
	Note    string    `json:"note,omitempty"`
	Due     time.Time `json:"due,omitzero"`
	Secret  string    `json:"-"`
	Next    *parcel
	private bool
}

func TestEachTypeOfInputKeepsItsEncoding(t *testing.T) {
	i, _ := open(t, "memory:")
	moment := time.Date(2027, 1, 2, 3, 4, 5, 0, time.UTC)
	for _, each := range []struct {
		input  any
		vector string
	}{
		{true, `true`},
		{-7, `-7`},
		{int64(1<<60 + 1), `1152921504606846977`},
		{uint64(1<<64 - 1), `18446744073709551615`},
		{[]float64{1.5, 2, 1e21, 1e-7}, `[1.5,2,1e+21,1e-7]`},
		{float32(0.1), `0.1`},
		{json.Number("1.50"), `1.50`},
		{new(big.Int).Lsh(big.NewInt(1), 70), `1180591620717411303424`},
		{"ü <\n\xff", `"ü \u003c\n\ufffd"`},
		{[]byte{0, 255}, `"AP8="`},
		{[2]byte{0, 255}, `[0,255]`},
		{[]any{1, "a", nil}, `[1,"a",null]`},
		{[]int{}, `[]`},
		{[]int(nil), `null`},
		{(*parcel)(nil), `null`},
		{map[string]int{"b": 2, "a": 1}, `{"a":1,"b":2}`},
		{map[int]bool{10: true, 9: false}, `{"10":true,"9":false}`},
		{struct{}{}, `{}`},
		{parcel{address: address{"Ulm"}, ID: 1, Cents: 5, Secret: "a", private: true}, `{"City":"Ulm","id":1,"cents":"5","Next":null}`},
		{&parcel{Note: "a", Due: moment}, `{"City":"","id":0,"cents":"0","note":"a","due":"2027-01-02T03:04:05Z","Next":null}`},
		{moment, `"2027-01-02T03:04:05Z"`},
		{moment.Add(60).In(time.FixedZone("", 3600)), `"2027-01-02T04:04:05.00000006+01:00"`},
		{time.Second, `1000000000`},
		{netip.MustParseAddr("192.0.2.1"), `"192.0.2.1"`},
		{tags{map[string]bool{"gift": true}}, `{"gift":true}`},
	} {
		job := newJob()
		job.Input = json.RawMessage(each.vector)
		run(t, i, job, "first", nil)
		job.Input = each.input
		expect(t, list(each.vector, run(t, i, job, "again", nil)), list(each.vector, "first"))
	}
}

func TestAMissingInputIsNotNull(t *testing.T) {
	i, _ := open(t, "memory:")
	job := newJob()
	run(t, i, job, "first", nil)
	job.Input = json.RawMessage(`null`)
	expect(t, run(t, i, job, "again", nil), "key-reused")
}
