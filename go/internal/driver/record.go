package driver

import (
	"idem.invalid/middleware/idem/internal/engine"
	"idem.invalid/middleware/idem/internal/wire"
)

// DescribeRecord returns the status and the header fields with which a job's result is recorded.
func DescribeRecord(isBytes bool) (status int, fields []wire.Field, err error) {
	result, err := engine.Compute(wire.FunctionRecord, wire.Writer{}.Flag(isBytes))
	if err != nil {
		return 0, nil, err
	}
	return int(result.Number()), result.Fields(), nil
}
