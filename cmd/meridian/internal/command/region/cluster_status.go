package region

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
)

func newMembersCommand(v *cli.Verb) *cobra.Command {
	c := &cobra.Command{
		Use:   "status",
		Short: "List the members, what each waits for, and when its certificates end",
		Long: `Lists the members as one node sees them now. Whether the region serves, and why not,
is what "meridian status" says.`,
		Args: cli.NoArgs,
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, _ []string) error {
		all, err := s.Members(ctx)
		if err != nil || s.Explain {
			return err
		}
		err = cli.Rows(s.Printer, all, all.Nodes, []string{"NODE", "ROLE", "ADDRESS", "CERTIFICATES", "STATE"}, func(m cli.Member) []string {
			return []string{m.ID, m.Role, cli.Printable(m.Address), certificatesOf(m), strings.TrimSuffix(cmp.Or(m.Trouble, "keeps up")+"; "+m.Pending, "; ")}
		})
		if err == nil && s.Human() && !s.Quiet {
			writeAdvice(s.Out, all)
		}
		return err
	})
	return c
}

func certificatesOf(m cli.Member) string {
	end := cli.Day(min(m.CertificateEnd, cmp.Or(m.APICertificateEnd, m.CertificateEnd)))
	switch {
	case end == "":
		return "–"
	case m.RenewsCertificates:
		return "until " + end
	}
	return "until " + end + ", by hand"
}

func writeAdvice(w io.Writer, all *cli.Members) {
	fmt.Fprintf(w, "\n%s\n", majorityOf(all))
	if voters, answering := countVoters(all, func(m cli.Member) bool { return m.Answers }); answering <= voters/2 {
		fmt.Fprintf(w, "! no majority: %d of %d voters answer this node, and %d have to before members can change. Start the others, or ask one of them"+ifMajorityLost+"\n", answering, voters, voters/2+1)
		return
	}
	for _, m := range all.Nodes {
		if !m.Answers {
			fmt.Fprintf(w, "! %s does not answer: start it. %s\n", m.ID, ifLost(m.ID))
		}
		if m.CertificateError != "" {
			fmt.Fprintf(w, "! %s\n", notRenewed(m.ID, m.CertificateError))
		}
	}
}

func ifLost(id string) string {
	return "If it is lost: meridian cluster token, then on a new host: meridian join TOKEN --replace " + id
}

func notRenewed(id, why string) string {
	return fmt.Sprintf("%s has not renewed a certificate: %s. Mend that, then: meridian cluster renew %[1]s", id, cli.Printable(why))
}

// majorityOf says how the voters stand.
func majorityOf(all *cli.Members) string {
	voters, up := countVoters(all, func(m cli.Member) bool { return m.Trouble == "" })
	return fmt.Sprintf("voters: %d of %d up, %d may fail", up, voters, max(0, up-voters/2-1))
}

func countVoters(all *cli.Members, are func(cli.Member) bool) (voters, such int) {
	for _, m := range all.Nodes {
		if m.Role == "non-voter" {
			continue
		}
		voters++
		if are(m) {
			such++
		}
	}
	return voters, such
}
