package command

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"idem.invalid/middleware/idem/internal/driver"
)

const fileMax = 512 << 20

// A record is a response as the admin API takes it.
type record struct {
	Status  int         `json:"status"`
	Headers [][2]string `json:"headers"`
	Body    []byte      `json:"body_base64"`
}

func (s *session) readRecord() (*record, error) {
	if s.has("response") {
		return s.readResponse(s.options["response"])
	}
	result, err := s.readJSON(s.options["result"])
	if err != nil {
		return nil, err
	}
	status, fields, err := driver.DescribeRecord(false)
	found := &record{Status: status, Body: result}
	for _, field := range fields {
		found.Headers = append(found.Headers, [2]string{field.Name, field.Value})
	}
	return found, err
}

func (s *session) readFile(path string) (_ []byte, err error) {
	file := s.in
	if path != "-" {
		if file, err = os.Open(path); err != nil {
			return nil, err
		}
		defer file.Close()
	}
	return io.ReadAll(io.LimitReader(file, fileMax+1))
}

func (s *session) readJSON(path string) ([]byte, error) {
	data, err := s.readFile(path)
	if err != nil {
		return nil, invalid("cannot read %s: %v", path, cmp.Or(errors.Unwrap(err), err))
	}
	if len(data) > fileMax {
		return nil, invalid("%s is larger than 512 MB", path)
	}
	if bytes.HasPrefix(data, []byte{0xff, 0xfe}) && len(data)%2 == 0 { // PowerShell writes UTF-16.
		units := make([]uint16, len(data)/2)
		for n := range units {
			units[n] = binary.LittleEndian.Uint16(data[2*n:])
		}
		data = []byte(string(utf16.Decode(units)))
	}
	const byteOrderMark = "\uFEFF"
	if data = bytes.TrimPrefix(data, []byte(byteOrderMark)); !utf8.Valid(data) || !json.Valid(data) {
		return nil, invalid("%s is not JSON in UTF-8", path)
	}
	return bytes.TrimSpace(data), nil
}

// readResponse keeps a JSON body as it is written, apart from the spaces between its values.
func (s *session) readResponse(path string) (*record, error) {
	data, err := s.readJSON(path)
	if err != nil {
		return nil, err
	}
	given := map[string]json.RawMessage{"status": nil, "headers": []byte("null"), "body": nil}
	isKnown := json.Unmarshal(data, &given) == nil && len(given) == 3
	pairs, hasPairs := listPairs(given["headers"])
	if !isKnown || !regexp.MustCompile(`^\d{3}$`).Match(given["status"]) || !hasPairs {
		return nil, invalid(`%s must be like {"status": 201, "headers": {}, "body": ...}`, path)
	}
	found := &record{Body: []byte{}}
	found.Status, _ = strconv.Atoi(string(given["status"])) // It has three digits.
	if found.Headers, err = listHeaders(pairs, path); err != nil {
		return nil, err
	}
	isNull := string(given["body"]) == "null"
	if given["body"] == nil || (isNull && found.Status == http.StatusNoContent) {
		return found, nil
	}
	if isNull {
		return nil, invalid(`the body null in %s is ambiguous: `+
			`omit it for no body, or write "null" and its Content-Type`, path)
	}
	found.Body = append(found.Body, spellValue(given["body"])...)
	mediaType := "application/json"
	if given["body"][0] == '"' {
		mediaType = "text/plain; charset=utf-8"
	}
	isType := func(header [2]string) bool { return strings.EqualFold(header[0], "Content-Type") }
	if !slices.ContainsFunc(found.Headers, isType) {
		found.Headers = append(found.Headers, [2]string{"Content-Type", mediaType})
	}
	return found, nil
}

// listPairs takes headers as an object, as the pairs that "get --json" prints, or as null.
func listPairs(headers json.RawMessage) (pairs []member, ok bool) {
	if bytes.HasPrefix(headers, []byte("{")) {
		members, err := listMembers(headers)
		return members, err == nil
	}
	var items [][]json.RawMessage
	if json.Unmarshal(headers, &items) != nil {
		return nil, false
	}
	for _, item := range items {
		if len(item) != 2 || item[0][0] != '"' {
			return nil, false
		}
		pairs = append(pairs, member{spellValue(item[0]), item[1]})
	}
	return pairs, true
}

func listHeaders(pairs []member, path string) ([][2]string, error) {
	headers := [][2]string{}
	for _, each := range pairs {
		var lines []json.RawMessage
		if each.value[0] != '[' || json.Unmarshal(each.value, &lines) != nil {
			lines = []json.RawMessage{each.value}
		}
		for _, line := range lines {
			if !bytes.ContainsAny(line[:1], `"-0123456789`) {
				return nil, invalid("a header in %s is not a string, a number or a list of those", path)
			}
			headers = append(headers, [2]string{each.name, spellValue(line)})
		}
	}
	return headers, nil
}

type member struct {
	name  string
	value json.RawMessage
}

// listMembers returns the members of a JSON object in their order. A repeated name has its last value.
func listMembers(object json.RawMessage) (members []member, err error) {
	decoder := json.NewDecoder(bytes.NewReader(object))
	for _, err = decoder.Token(); err == nil && decoder.More(); {
		var next member
		var token json.Token
		if token, err = decoder.Token(); err == nil {
			next.name, _ = token.(string) // A name is always a string.
			err = decoder.Decode(&next.value)
		}
		if n := slices.IndexFunc(members, func(each member) bool { return each.name == next.name }); n >= 0 {
			members[n] = next
		} else {
			members = append(members, next)
		}
	}
	if err != nil {
		return nil, err
	}
	return members, nil
}

// spellValue returns the content of a string, and compact JSON for any other valid value.
func spellValue(value json.RawMessage) (text string) {
	if value[0] == '"' && json.Unmarshal(value, &text) == nil {
		return text
	}
	var compact bytes.Buffer
	_ = json.Compact(&compact, value) // The value is valid.
	return compact.String()
}
