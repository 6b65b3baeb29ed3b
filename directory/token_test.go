package directory

import "testing"

func creatorSamples() []Command {
	by := sampleToken
	by.Name, by.Creator = "shop", Creator{"ann@a.example", "console"}
	return []Command{AddToken{by}, LoadAdmins{Tokens: []Token{sampleToken, by}}}
}

func TestTokenCreatorIsDumped(t *testing.T) {
	from, to := withAdmin(t), newLocal(t, 1, Level)
	add := creatorSamples()[0].(AddToken)
	from.must(AddToken{sampleToken}, add)
	to.load(from.pages(nil))
	if got, _ := to.Token(add.Name); got.Creator != add.Creator {
		t.Errorf("the restored token was created by %+v", got.Creator)
	}
}

func TestTokenIsCreatedDuringUpgrade(t *testing.T) {
	l := newLocal(t, 1, LevelOwners-1)
	_, err := l.AddToken(t.Context(), Token{Name: "ci", Grant: Grant{Role: Operator}, Hash: sampleToken.Hash, Creator: Creator{"root", "cli"}})
	if got, ok := l.Token("ci"); err != nil || !ok || got.hasCreator() {
		t.Errorf("the token is %+v, %v", got, err)
	}
}

func creatorIDSamples() []Command {
	add := creatorSamples()[0].(AddToken)
	add.CreatorID = 300
	return []Command{add}
}

func TestTokenKeepsItsCreatorID(t *testing.T) {
	token := Token{Name: "ci", Grant: Grant{Role: Operator}, Hash: sampleToken.Hash, Creator: Creator{"ann@a.example", "console"}, CreatorID: 7}
	for level, want := range map[uint32]int{LevelOffice - 1: 0, LevelOffice: 7} {
		from := newLocal(t, 1, level)
		if _, err := from.AddToken(t.Context(), token); err != nil {
			t.Fatal(err)
		}
		to := newLocal(t, 1, Level)
		to.load(from.pages(nil))
		if got, _ := to.Token("ci"); got.Creator != token.Creator || int(got.CreatorID) != want {
			t.Errorf("level %d: the restored token is %+v", level, got)
		}
	}
}
