//go:build databases

package e2e

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
)

// columnEncoding is the way in which an application stores a ciphertext in its column.
type columnEncoding struct {
	name   string
	encode func([]byte) string
	decode func(string) ([]byte, error) // may be lenient, because the reader also compares with encode
}

var columnEncodings = []columnEncoding{
	{"Base64", base64.StdEncoding.EncodeToString, base64.StdEncoding.DecodeString},
	{"unpadded Base64", base64.RawStdEncoding.EncodeToString, base64.RawStdEncoding.DecodeString},
	{"URL-safe Base64", base64.URLEncoding.EncodeToString, base64.URLEncoding.DecodeString},
	{"unpadded URL-safe Base64", base64.RawURLEncoding.EncodeToString, base64.RawURLEncoding.DecodeString},
	{"Base64 in lines", base64InLines, base64.StdEncoding.DecodeString},
	hexEncoding("%x", ""),
	hexEncoding("0x%X", "0x"),
	hexEncoding(`\x%x`, `\x`),
	{"binary", func(b []byte) string { return string(b) }, func(s string) ([]byte, error) { return []byte(s), nil }},
}

// base64InLines encodes as the databases' own functions do.
func base64InLines(blob []byte) string {
	lines := regexp.MustCompile(".{1,76}").FindAllString(base64.StdEncoding.EncodeToString(blob), -1)
	return strings.Join(lines, "\n")
}

func hexEncoding(format, prefix string) columnEncoding {
	return columnEncoding{
		name:   "hex " + format,
		encode: func(blob []byte) string { return fmt.Sprintf(format, blob) },
		decode: func(text string) ([]byte, error) { return hex.DecodeString(strings.TrimPrefix(text, prefix)) },
	}
}

// keyType describes the column row_id.
type keyType struct {
	sqlType string
	columns string // of the primary key
	format  string // makes the value from the row's number
	altered string // an SQL expression for another value
}

// automaticColumn is a column that the database sets by itself.
type automaticColumn struct {
	definition string
	context    string // the value of the column "derived", if that is part of the encryption context
}

// tableTrigger is a trigger on updates. The zero value means that there is none.
type tableTrigger struct {
	timing string // BEFORE, AFTER or DEFERRED
	column string // the column that it alters
	offset int    // it alters the row with the updated row's number plus this
}

func (t tableTrigger) isHarmful() bool { return t.column != "" && t.column != "touched" }

// tableChoices lists the values that a draw can have on one kind of server.
type tableChoices struct {
	textTypes, binaryTypes, urlParameters []string
	keys                                  []keyType
	automatic                             []automaticColumn
	harmless, harmful                     []tableTrigger
}

const uuidFormat = "0a1b2c3d-0000-4000-8000-%012d"

var (
	commonKeys = []keyType{
		{"int", "row_id", "%d", "NEW.row_id + 1000"},
		{"bigint", "row_id", "-90071992547409%02d", "-NEW.row_id"},
		{"varchar(40)", "row_id", `it's "é", \ %d`, "upper(NEW.row_id)"}, // equal in a case-insensitive collation
		{"int", "shard,row_id", "%d", "NEW.row_id + 1000"},
	}
	commonAutomatic = []automaticColumn{
		{definition: "derived int"},
		{definition: "derived int GENERATED ALWAYS AS (length(note)) STORED", context: "4"},
	}
	// ctx and tenant are both part of the encryption context.
	beforeTriggers = []tableTrigger{
		{"BEFORE", "wrapped", 0}, {"BEFORE", "row_id", 0}, {"BEFORE", "tenant", 0}, {"BEFORE", "ctx", 0},
	}

	postgresChoices = tableChoices{
		textTypes:   []string{"text", "varchar(600)"}, // Meridian refuses PostgreSQL's char, which pads its values.
		binaryTypes: []string{"bytea"},
		urlParameters: []string{
			"", "&default_query_exec_mode=cache_statement", "&default_query_exec_mode=cache_describe",
			"&default_query_exec_mode=describe_exec", "&default_query_exec_mode=exec",
			"&default_query_exec_mode=simple_protocol",
		},
		keys: slices.Concat(commonKeys, []keyType{
			{"uuid", "row_id", uuidFormat, "md5(NEW.row_id::text)::uuid"},
			{"text", "shard,row_id", "{key, %d}", "NEW.row_id || ' '"},
			{"positive", "row_id", "%d", "NEW.row_id + 1000"}, // a domain
			{"citext", "row_id", "Key %d", "upper(NEW.row_id)"},
		}),
		automatic: slices.Concat(commonAutomatic, []automaticColumn{
			{definition: "derived char(32) GENERATED ALWAYS AS (md5(wrapped)) STORED"},
		}),
		harmless: []tableTrigger{
			{}, {"BEFORE", "touched", 0}, {"AFTER", "touched", 0}, {"DEFERRED", "touched", 0}, {"AFTER", "touched", 1},
		},
		harmful: slices.Concat(beforeTriggers, []tableTrigger{
			{"AFTER", "wrapped", 0}, {"AFTER", "row_id", 0}, {"AFTER", "tenant", 0},
			{"DEFERRED", "wrapped", 0}, {"DEFERRED", "row_id", 0}, {"DEFERRED", "ctx", 0},
			{"AFTER", "wrapped", -1}, {"AFTER", "tenant", 1},
		}),
	}

	// A trigger of MariaDB cannot update its own table, so only a BEFORE trigger can alter a row.
	mariaDBChoices = tableChoices{
		textTypes:   []string{"text", "varchar(600)", "char(250)"},
		binaryTypes: []string{"blob", "varbinary(600)"},
		urlParameters: []string{
			"", "&sql_mode=''", "&sql_mode='NO_BACKSLASH_ESCAPES'", "&sql_mode='ANSI,PAD_CHAR_TO_FULL_LENGTH'",
			"&parseTime=true&time_zone='%2B08:00'", "&interpolateParams=false&clientFoundRows=true&autocommit=0",
			"&charset=latin1",
		},
		keys: slices.Concat(commonKeys, []keyType{
			{"uuid", "row_id", uuidFormat, "uuid()"},
			{"bigint unsigned", "row_id", "184467440737095515%02d", "NEW.row_id - 1000"},
		}),
		automatic: slices.Concat(commonAutomatic, []automaticColumn{
			{definition: "derived char(32) AS (md5(rtrim(wrapped))) STORED"},
			{definition: "updated timestamp(6) DEFAULT '2020-01-02 03:04:05.678' ON UPDATE CURRENT_TIMESTAMP(6)"},
			{
				definition: "updated datetime DEFAULT '2020-01-02' ON UPDATE CURRENT_TIMESTAMP, " +
					"derived int AS (year(updated))",
				context: "2020",
			},
		}),
		harmless: []tableTrigger{{}, {"BEFORE", "touched", 0}},
		harmful:  beforeTriggers,
	}
)

// tableDraw describes one table, and the way in which it is migrated.
type tableDraw struct {
	columnType    string
	encoding      columnEncoding
	keyBytes      int // of a data key; decides how much padding its ciphertext has
	key           keyType
	urlParameters string
	automatic     automaticColumn
	trigger       tableTrigger
	triggerRows   string // an SQL condition for the rows whose update fires the trigger
	harmedStep    string // the step before which a harmful trigger is created
}

func (d tableDraw) String() string {
	return fmt.Sprintf("column %s in %s, data keys of %d bytes, key (%s) of %s, URL %q, %s, trigger %v if %s %s",
		d.columnType, d.encoding.name, d.keyBytes, d.key.columns, d.key.sqlType, d.urlParameters,
		d.automatic.definition, d.trigger, d.triggerRows, d.harmedStep)
}

// hidesPadding reports whether the rows' Base64 needs no padding, although that of their new ciphertexts does.
func (d tableDraw) hidesPadding() bool {
	return d.keyBytes == 31 && strings.Contains(d.encoding.name, "Base64")
}

// deck returns a function that deals the values in random order, and repeats none before it has dealt them all.
func deck[T any](random *rand.Rand, values ...T) func() T {
	var left []int
	return func() T {
		if len(left) == 0 {
			left = random.Perm(len(values))
		}
		next := left[0]
		left = left[1:]
		return values[next]
	}
}

// draw returns the tables of a seed. Those without a harmful trigger come first, and have each value of each other
// dimension. Then each harmful trigger occurs once in a run, and once in a rollback or redo.
func (c tableChoices) draw(seed uint64) (draws []tableDraw) {
	random := rand.New(rand.NewPCG(seed, 2))
	columnType := deck(random, slices.Concat(c.textTypes, c.binaryTypes)...)
	binaryType := deck(random, c.binaryTypes...)
	var forms []tableDraw
	for _, encoding := range columnEncodings {
		for keyBytes := 31; keyBytes <= 33; keyBytes++ {
			forms = append(forms, tableDraw{encoding: encoding, keyBytes: keyBytes})
		}
	}
	form := deck(random, forms...)
	key := deck(random, c.keys...)
	urlParameters := deck(random, c.urlParameters...)
	automatic := deck(random, c.automatic...)
	triggerRows := deck(random, "TRUE", "NEW.n % 5 = 2")
	add := func(trigger tableTrigger, harmedStep string) {
		d := form()
		d.key = key()
		d.urlParameters = urlParameters()
		d.automatic = automatic()
		d.trigger = trigger
		d.triggerRows = triggerRows()
		d.harmedStep = harmedStep
		if d.encoding.name == "binary" {
			d.columnType = binaryType()
		} else {
			d.columnType = columnType()
		}
		draws = append(draws, d)
	}
	harmless := deck(random, c.harmless...)
	for range forms { // the largest dimension
		add(harmless(), "")
	}
	laterStep := deck(random, "rollback", "redo")
	for _, trigger := range c.harmful {
		add(trigger, "run")
		add(trigger, laterStep())
	}
	return draws
}
