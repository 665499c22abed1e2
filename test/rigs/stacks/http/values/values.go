// Sends the values of received.ts through a generated client, and checks what comes back.
package main

import (
	"context"
	"encoding/json"
	"log"
	"math"
	"os"
	"strings"
	"time"

	"github.com/oapi-codegen/nullable"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

// check compares JSON, because a generated union keeps its text, and because zero equals negative zero.
func check(received, sent any) {
	if normalize(received) != normalize(sent) {
		log.Panicf("sent %s, but received %s", normalize(sent), normalize(received))
	}
}

func normalize(value any) string {
	var plain any
	must(0, json.Unmarshal(must(json.Marshal(value)), &plain))
	return string(must(json.Marshal(plain)))
}

func main() {
	client := must(NewClientWithResponses(os.Args[1]))
	key := os.Args[2]
	ctx := context.Background()

	numbers := []float64{
		math.MaxFloat64, -math.MaxFloat64, math.SmallestNonzeroFloat64, 1<<53 - 1,
		1 << 60, 1e21, 123_456_789, 0.1, math.Copysign(0, -1),
	}
	digits := []string{"9007199254740993", "-9223372036854775808", strings.Repeat("9", 2400)}
	bigints := make([]MirrorValues_Bigints_Item, len(digits))
	for at, text := range digits {
		must(0, bigints[at].FromMirrorValuesBigints0(text))
	}
	last := time.Date(9999, 12, 31, 23, 59, 59, 999_000_000, time.UTC)
	dates := []time.Time{{}, last, time.UnixMilli(-1).UTC()}
	everyByte := make([]byte, 256)
	for at := range everyByte {
		everyByte[at] = byte(at)
	}
	// The Base64 of the last bytes is `null`.
	blobs := [][]byte{everyByte, {}, {0x9e, 0xe9, 0x65}}
	texts := []string{"", "null", "\"\\\x00\n\u2028 +&=%ä😀\U0010ffff"}
	limits := make([]MirrorValues_Limits_Item, 2)
	must(0, limits[0].FromMirrorValuesLimits0("none"))
	must(0, limits[1].FromMirrorValuesLimits1(123_456_789))
	shapes := make([]MirrorValues_Shapes_Item, 2)
	must(0, shapes[0].FromMirrorCircle(MirrorCircle{Kind: "circle", Radius: 123_456_789}))
	must(0, shapes[1].FromMirrorStamp(MirrorStamp{Kind: "stamp", At: last}))
	null := nullable.NewNullNullable[float64]()
	values := MirrorValues{
		Numbers:  numbers,
		Bigints:  bigints,
		Dates:    dates,
		Bytes:    blobs,
		Texts:    texts,
		Flags:    []bool{true, false},
		Gaps:     []nullable.Nullable[float64]{null, nullable.NewNullableWithValue(0.0)},
		Levels:   []MirrorLevel{-1, 16_777_217},
		Rates:    []float64{0.1, 16_777_217},
		Limits:   limits,
		Shapes:   shapes,
		Patch:    MirrorPatch{Cleared: nullable.NewNullNullable[string](), Required: null},
		Tuple:    []any{"sum", float64(1 << 60), digits[0]},
		Map:      [][]any{{"20300101", last}},
		Set:      []float64{math.SmallestNonzeroFloat64, 123_456_789},
		Record:   map[string]float64{"": 1 << 60},
		Anything: map[string]any{"list": []any{nil, float64(1 << 60), "text"}},
	}

	check(*must(client.MirrorKeptWithResponse(ctx, key)).JSON200, nil)
	body := MirrorKeepJSONRequestBody{values}
	check(must(client.MirrorKeepWithResponse(ctx, key, nil, body)).JSON200, values)
	check(*must(client.MirrorKeptWithResponse(ctx, key)).JSON200, values)

	zones := []*time.Location{time.UTC, time.FixedZone("", -12*60*60), time.FixedZone("", 14*60*60)}
	for at, text := range texts {
		sent := MirrorEchoParams{Number: 0.1, Date: dates[at].In(zones[at]), Text: text, Bytes: &blobs[at]}
		must(0, sent.Bigint.FromMirrorEchoParamsBigint0(digits[at]))
		response := must(client.MirrorEchoWithResponse(ctx, key, &sent))
		if response.JSON200 == nil {
			log.Panic(string(response.Body))
		}
		sent.Date = dates[at]
		check(response.JSON200, sent)
	}

	for _, number := range append(numbers, 0) {
		check(*must(client.MirrorMaybeWithResponse(ctx, key, &MirrorMaybeParams{Number: &number})).JSON200, number)
	}
	check(*must(client.MirrorMaybeWithResponse(ctx, key, nil)).JSON200, nil)

	// The JSON package of Go has no infinity. It must report that, and not return another number.
	_, err := client.MirrorMaybeWithResponse(ctx, key, &MirrorMaybeParams{Number: new(math.Inf(1))})
	if err == nil || !strings.Contains(err.Error(), "1e999") {
		log.Panicf("expected an error about 1e999, got %v", err)
	}

	refusal := must(client.MirrorRefuseWithResponse(ctx, key, nil, MirrorRefuseJSONRequestBody{numbers}))
	problem := refusal.ApplicationproblemJSONDefault
	check([]any{problem.Status, problem.Code}, []any{409, "CommandRejected"})
	check(problem.Data, map[string]any{"message": "refused", "code": "Refused", "data": numbers})
}
