package quorate

import (
	"errors"
	"testing"
)

func TestStringsAreEncodedWithoutLossOrRejected(t *testing.T) {
	for _, id := range []string{"", `a"b`, `a\b`, "a\x00\n", "ü\u2028\ufffd<😀,"} {
		body, err := (&Request{ClientID: id}).encode(1, checkBytesMax)
		if ids, _ := (&fakeRequest{body: string(body)}).clientIDs(); err != nil || ids[0] != id {
			t.Errorf("%q: got %s, %v", id, body, err)
		}
	}
	const bad = "a\xff"
	for _, request := range []Request{
		{ClientID: bad}, {Domain: bad}, {ID: bad}, {Costs: map[string]int64{bad: 1}},
		{Descriptors: []Descriptor{{bad: "a"}}}, {Descriptors: []Descriptor{{"a": bad}}},
	} {
		if _, err := request.encode(1, checkBytesMax); !errors.Is(err, ErrInvalid) {
			t.Errorf("%+v: got %v", request, err)
		}
	}
}

func TestDescriptorKeysAreSorted(t *testing.T) {
	request := Request{ClientID: "x", Descriptors: []Descriptor{{"c": "3", "a": "1", "b": "2"}, {}}, Hits: -2}
	want := `{"domain":"default","descriptors":[[{"key":"client_id","value":"x"}],` +
		`[{"key":"a","value":"1"},{"key":"b","value":"2"},{"key":"c","value":"3"}],[]],"hits":-2}`
	if body, _ := request.encode(1, checkBytesMax); string(body) != want {
		t.Errorf("got %s", body)
	}
}
