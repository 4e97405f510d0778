package dataio

import (
	"cmp"
	"io"
	"io/fs"
	"os"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"meridian/cluster/base/outfile"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

var (
	// outputFlags name files that a command writes. Every other FILE flag names an input, so a new flag is protected.
	outputFlags = []string{"out", "plaintext-out", "exported-out"}
	// flagsWithoutData make a command read nothing from --in or stdin.
	flagsWithoutData = []string{"digest", "digest-file", "wrapped", "parameters-only"}
)

// FileCheck rejects a command line in which two inputs share a stream, or an output would destroy an input. Its method
// Run is a command's PreRunE, because opening the session already reads the access key secret.
type FileCheck struct {
	DataArg      int  // the position, from 1, of an optional argument that takes the place of --in; 0 if there is none
	IsReversible bool // the data can be recovered from the output, so --out may atomically replace --in
}

// commandFile is an input or an output of a command.
type commandFile struct {
	flag     string
	label    string      // for messages
	info     os.FileInfo // nil if the file is missing, which reading or writing reports, or if the stream is no file
	isStdio  bool        // the file is stdin or stdout, under any name
	isStream bool        // the file is written in place
}

// Run returns a usage error if the files of the command line conflict.
func (check FileCheck) Run(c *cobra.Command, args []string) error {
	inputs, outputs := check.listFiles(c, args)
	for i, input := range inputs {
		for _, other := range inputs[:i] {
			switch {
			case input.isStdio && other.isStdio && !cliout.IsTerminal(c.InOrStdin()):
				return clierr.UsageError("%s and %s cannot both come from stdin: name a file for one of them",
					other.label, input.label)
			case input.isSameAs(other) && input.info.Mode()&fs.ModeNamedPipe != 0:
				return clierr.UsageError("%s and %s cannot both come from one pipe: name a file for one of them",
					other.label, input.label)
			}
		}
		for _, output := range outputs {
			mayReplace := check.IsReversible && input.flag == "in" && !output.isStream
			if input.isSameAs(output) && input.info.Mode().IsRegular() && !mayReplace {
				return clierr.UsageError("the output is the input: %s and %s are the same file; write to another file",
					output.label, input.label)
			}
		}
	}
	return nil
}

// IgnoresStdinFile reports whether stdin is a regular file with data that has not been read, and that the command will
// not read either. In a "while read" loop, the shell has read a part of the file.
func (check FileCheck) IgnoresStdinFile(c *cobra.Command, args []string) bool {
	stdin, isFile := c.InOrStdin().(*os.File)
	inputs, _ := check.listFiles(c, args)
	if !isFile || slices.ContainsFunc(inputs, func(input commandFile) bool { return input.isStdio }) {
		return false
	}
	info, statErr := stdin.Stat()
	offset, seekErr := stdin.Seek(0, io.SeekCurrent)
	return statErr == nil && seekErr == nil && info.Mode().IsRegular() && info.Size() > 0 && offset == 0
}

// listFiles returns the files that the command's flags name, and stdin and stdout where they are the defaults in use.
func (check FileCheck) listFiles(c *cobra.Command, args []string) (inputs, outputs []commandFile) {
	hasDataArg := check.DataArg > 0 && len(args) >= check.DataArg && args[check.DataArg-1] != "-"
	readsData := !hasDataArg && !slices.ContainsFunc(flagsWithoutData, c.Flags().Changed)
	c.Flags().VisitAll(func(f *pflag.Flag) {
		placeholder, _ := pflag.UnquoteUsage(f)
		switch {
		case placeholder != "FILE":
		case f.Changed && slices.Contains(outputFlags, f.Name):
			outputs = append(outputs, describeFile(f, "--"+f.Name, c.OutOrStdout()))
		case f.Changed:
			inputs = append(inputs, describeFile(f, "--"+f.Name, c.InOrStdin()))
		case f.Name == "out":
			outputs = append(outputs, describeFile(f, "stdout", c.OutOrStdout()))
		case f.Name == "in" && readsData:
			inputs = append(inputs, describeFile(f, "the data (--in)", c.InOrStdin()))
		}
	})
	return inputs, outputs
}

// describeFile describes the file that a flag names. stdio is the stream that "-" or an empty value stands for.
func describeFile(f *pflag.Flag, label string, stdio any) commandFile {
	standard := commandFile{flag: f.Name, label: label, isStdio: true, isStream: true}
	if open, ok := stdio.(*os.File); ok {
		standard.info, _ = open.Stat() // using a closed stream reports the error
	}
	path := cmp.Or(f.Value.String(), "-")
	if path == "-" {
		return standard
	}
	file := commandFile{flag: f.Name, label: label, isStream: IsStream(path)}
	file.info, _ = os.Stat(path) // reading or writing reports the error
	// A device such as /dev/null can serve several inputs, even if it is also stdin.
	file.isStdio = file.isStream && file.isSameAs(standard) && file.info.Mode()&fs.ModeDevice == 0
	return file
}

func (f commandFile) isSameAs(other commandFile) bool {
	return f.info != nil && other.info != nil && os.SameFile(f.info, other.info)
}

// IsStream reports whether path names a device, a pipe or an open file descriptor.
func IsStream(path string) bool {
	out, err := outfile.Resolve(path)
	return err == nil && out.IsStream() // writing reports the error
}
