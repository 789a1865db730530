package idemgrpc

// This file translates between a gRPC call's result and the HTTP response that Idem stores.

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
)

// A body with this Content-Type is a protobuf Any. It holds the reply if the HTTP status is 200, and
// otherwise a google.rpc.Status. Stored records depend on this format.
const protobufType = "application/protobuf"

// httpStatuses maps gRPC error codes to HTTP statuses, from which Idem derives the outcome. Any other
// code becomes 409, a status that Idem replays.
var httpStatuses = map[codes.Code]int{
	codes.Unauthenticated:   http.StatusUnauthorized,
	codes.ResourceExhausted: http.StatusTooManyRequests,
	codes.Unknown:           http.StatusInternalServerError,
	codes.Internal:          http.StatusInternalServerError,
	codes.Aborted:           http.StatusInternalServerError,
	codes.DataLoss:          http.StatusInternalServerError,
	codes.Unavailable:       http.StatusServiceUnavailable,
	codes.DeadlineExceeded:  http.StatusGatewayTimeout,
	codes.Canceled:          http.StatusGatewayTimeout,
}

// Idem's own errors get the same codes as from the gateway.
var refusals = map[string]codes.Code{
	"in-progress":       codes.Unavailable,
	"store-unavailable": codes.Unavailable,
	"outcome-unknown":   codes.FailedPrecondition,
	"caller-changed":    codes.FailedPrecondition,
	"key-expired":       codes.FailedPrecondition,
	"scope-missing":     codes.Unauthenticated,
	"response-not-kept": codes.AlreadyExists,
}

// A ResourceExhausted error with one of these phrases is not a rate limit. gRPC libraries use them to
// report a lost message, perhaps after another server has done its work. src/engine/rpc.c has the same
// list.
var lossPhrases = []string{
	"larger than", "too large", "maximum size", "message size", "metadata size", "decompressing",
	"maxbytes", "more than 4gb", "bandwidth exhausted", "enhance your calm", "enhance_your_calm",
	"rst_stream", "too many pings",
}

// A response is an http.ResponseWriter that keeps what it gets.
type response struct {
	status int
	header http.Header
	body   []byte
}

func (r *response) Header() http.Header { return r.header }

func (r *response) WriteHeader(status int) { r.status = status }

func (r *response) Write(data []byte) (int, error) {
	r.body = append(r.body, data...)
	return len(data), nil
}

func asMessage(value any) (proto.Message, error) {
	message, ok := value.(proto.Message)
	if !ok {
		return nil, fmt.Errorf("%T is not a proto.Message of google.golang.org/protobuf", value)
	}
	return message, nil
}

func pack(value any) ([]byte, error) {
	message, err := asMessage(value)
	if err != nil {
		return nil, err
	}
	packed, err := anypb.New(message)
	if err != nil {
		return nil, err
	}
	return proto.Marshal(packed)
}

// encode turns a handler's results into the HTTP response that Idem stores.
func encode(out any, err error) *response {
	httpStatus := http.StatusOK
	if err != nil {
		failure, isStatus := status.FromError(err)
		if !isStatus {
			failure = status.FromContextError(err)
		}
		message := failure.Proto()
		message.Message = strings.ToValidUTF8(message.Message, "\uFFFD")
		out, httpStatus = message, judge(failure)
	}
	body, err := pack(out)
	if err != nil {
		return encode(nil, status.Errorf(codes.Internal, "idem: cannot store the reply: %v", err))
	}
	return &response{status: httpStatus, body: body}
}

func judge(failure *status.Status) int {
	if failure.Code() == codes.ResourceExhausted {
		for _, phrase := range lossPhrases {
			if strings.Contains(strings.ToLower(failure.Message()), phrase) {
				return http.StatusInternalServerError
			}
		}
	}
	return cmp.Or(httpStatuses[failure.Code()], http.StatusConflict)
}

// decode returns what the client gets.
func (r *response) decode() (any, error) {
	if r.header.Get("Content-Type") != protobufType {
		return nil, r.explain()
	}
	var packed anypb.Any
	var out proto.Message
	failure := status.New(codes.OK, "").Proto()
	err := proto.Unmarshal(r.body, &packed)
	if err == nil && r.status == http.StatusOK {
		out, err = packed.UnmarshalNew()
	} else if err == nil {
		err = packed.UnmarshalTo(failure)
	}
	if err != nil {
		return nil, status.Errorf(codes.Internal, "idem: cannot read the stored reply: %v", err)
	}
	return out, status.ErrorProto(failure)
}

// explain translates a response that no handler has made: Idem's own error, or an operator's answer.
func (r *response) explain() error {
	var problem struct{ Code, Detail string }
	text := strings.TrimSpace(string(r.body))
	if json.Unmarshal(r.body, &problem) == nil && problem.Code != "" {
		text = problem.Code + ": " + problem.Detail
	}
	code, isKnown := refusals[problem.Code]
	switch {
	case r.status < http.StatusMultipleChoices:
		code, text = codes.AlreadyExists, "response-not-kept: The call has succeeded, "+
			"but its record is not a gRPC reply."
	// The handler has timed out, but has returned by now, because the guard waits for it. So ask
	// for a retry, which can get the handler's reply.
	case r.status == http.StatusGatewayTimeout:
		code = codes.Unavailable
	case isKnown:
	case r.status < http.StatusInternalServerError:
		code = codes.InvalidArgument
	case r.status == http.StatusInternalServerError:
		code = codes.Internal
	default:
		code = codes.Unavailable
	}
	return status.Error(code, text)
}
