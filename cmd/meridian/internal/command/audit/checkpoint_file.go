package audit

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"

	"meridian/cluster/audit/auditlog"
	"meridian/store/textfile"
)

// readCheckpointFile reads the saved output of `meridian audit checkpoint`, as text or JSON. A file without checkpoints
// is an error. With an error, it also returns the checkpoints that precede an invalid note.
func readCheckpointFile(path string) ([]auditlog.Checkpoint, error) {
	text, err := textfile.ReadFile(path, auditlog.MaxCheckpointsBytes)
	if err != nil {
		return nil, err
	}
	return parseSavedCheckpoints(text)
}

func parseSavedCheckpoints(text []byte) (all []auditlog.Checkpoint, err error) {
	text = bytes.TrimSpace(text)
	if len(text) == 0 {
		return nil, errors.New("the file is empty")
	}
	if text[0] == '{' {
		text, err = notesOfJSON(text)
		if err != nil {
			return nil, err
		}
	}
	all, err = auditlog.ParseCheckpoints(restoreDashes(text))
	if err == nil && len(all) == 0 {
		err = errors.New("the file has no checkpoints")
	}
	return all, err
}

// notesOfJSON returns the signed notes in one or more JSON results of `meridian audit checkpoint`. The other fields are
// not signed, and are not used.
func notesOfJSON(text []byte) (notes []byte, _ error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	for decoder.InputOffset() < int64(len(text)) {
		var view checkpointsView
		if err := decoder.Decode(&view); err != nil {
			return nil, fmt.Errorf("the file is not valid JSON: %w", err)
		}
		if len(view.Checkpoints) == 0 {
			return nil, errors.New(`the JSON has no "checkpoints"`)
		}
		for _, c := range view.Checkpoints {
			if c.Note == "" {
				return nil, errors.New(`a checkpoint has no "note"`)
			}
			notes = append(notes, c.Note+"\n"...)
		}
	}
	return notes, nil
}

// signatureLine matches the end of a note: its key line, the remaining signed lines, an empty line, and the line with
// the dash, the key's name and the signature. The groups are the text before that line, the name and the signature.
var signatureLine = regexp.MustCompile(`(?m)^(key ([^+\n]+)\+.*\n(?:.+\n)*\n).* ([A-Za-z0-9+/]{91}=)$`)

// restoreDashes rewrites the start of each signature line. It has a dash that is the only non-ASCII character of a
// note, and that a Windows shell converts to its code page or garbles, sometimes with the following space. The
// signature does not cover that line, so a forged note still fails.
func restoreDashes(notes []byte) []byte {
	return signatureLine.ReplaceAll(notes, []byte("${1}— ${2} ${3}"))
}
