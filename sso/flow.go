package sso

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"net/http"
	"net/url"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/textclean"
)

// The paths at which a front end calls Service.Start and Service.Finish.
const (
	StartPath    = "/login/oidc"
	CallbackPath = "/login/oidc/callback"
)

// RecentLogin is how long after a login a user who has no password can change security settings.
const RecentLogin = 10 * time.Minute

// maxNext is the maximum length of the path to return to, so that the cookie stays below 4 KiB.
const maxNext = 1024

// A Site is a front end, as one browser sees it.
type Site struct {
	Name string // "webmail" or "console"; they may share a host name, and therefore cookies
	TLS  bool   // the browser uses HTTPS
}

// cookie returns the site's login cookie. The prefix __Host- keeps other hosts of the same domain
// from setting it, which would let them log the user in to an account of their choice.
func (s Site) cookie(value string, maxAge int) *http.Cookie {
	c := &http.Cookie{Name: "covey_oidc_" + s.Name, Value: value, Path: "/", MaxAge: maxAge, HttpOnly: true, Secure: s.TLS, SameSite: http.SameSiteLaxMode}
	if s.TLS {
		c.Name = "__Host-" + c.Name
	}
	return c
}

// An attempt is a login that is waiting for the provider's callback.
type attempt struct {
	Issuer, State, Nonce, Verifier, Redirect, Next string
}

func attemptLabel(site Site) string { return "OpenID Connect login to " + site.Name }

// Start redirects the browser to the provider. Finish returns next, which the caller must have
// validated. If r has the parameter "again", the provider is asked to authenticate the user even if
// it has a session. After an error, nothing has been written to w.
func (s *Service) Start(w http.ResponseWriter, r *http.Request, site Site, next string) error {
	p, client, release, err := s.connect(r.Context())
	if err != nil {
		return s.logFailure(err)
	}
	release()
	// The Host header needs no check, because the provider accepts only registered redirect URIs.
	callback := url.URL{Scheme: "http", Host: r.Host, Path: CallbackPath}
	if site.TLS {
		callback.Scheme = "https"
	}
	if len(next) > maxNext {
		next = "/"
	}
	a := attempt{Issuer: p.settings.Issuer, State: rand.Text(), Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier(), Redirect: callback.String(), Next: next}
	token, err := newToken(s, attemptLabel(site), a)
	if err != nil {
		return s.logFailure(err)
	}
	options := []oauth2.AuthCodeOption{oidc.Nonce(a.Nonce), oauth2.S256ChallengeOption(a.Verifier)}
	if r.URL.Query().Has("again") {
		options = append(options, oauth2.SetAuthURLParam("prompt", "login"))
	}
	client.RedirectURL = a.Redirect
	http.SetCookie(w, site.cookie(token, int(tokenTTL.Seconds())))
	w.Header().Set("Cache-Control", "no-store")
	http.Redirect(w, r, client.AuthCodeURL(a.State, options...), http.StatusSeeOther)
	return nil
}

// connect returns the provider and Covey's client. After a success, the caller must call release
// when it has stopped waiting for the provider.
func (s *Service) connect(ctx context.Context) (p *provider, client *oauth2.Config, release func(), err error) {
	stored, err := s.load()
	if err != nil {
		return nil, nil, nil, err
	}
	secret, err := s.clientSecret(stored)
	if err != nil {
		return nil, nil, nil, err
	}
	select {
	case s.waiting <- struct{}{}:
		release = func() { <-s.waiting }
	default:
		return nil, nil, nil, covey.Errorf(covey.Unavailable, "%d logins are already waiting for the provider", maxWaiting)
	}
	if p, err = s.cachedProvider(ctx, stored.Settings); err != nil {
		release()
		return nil, nil, nil, err
	}
	return p, &oauth2.Config{ClientID: stored.ClientID, ClientSecret: secret, Endpoint: p.Endpoint(), Scopes: []string{oidc.ScopeOpenID, "email"}}, release, nil
}

// A User is someone whom the provider has authenticated.
type User struct {
	directory.Identity
	Email string // only for display, because many providers let users choose it; may be empty
}

// Finish handles the provider's callback. It returns the user, and the path that was given to
// Start. It returns ErrExpired if this browser has no such login in progress, Denied if the provider
// did not authenticate the user, and Unavailable if the provider cannot be reached.
func (s *Service) Finish(w http.ResponseWriter, r *http.Request, site Site) (u User, next string, err error) {
	cookie, err := r.Cookie(site.cookie("", 0).Name)
	if err != nil {
		return User{}, "/", ErrExpired
	}
	query := r.URL.Query()
	a, err := parseToken[attempt](s, attemptLabel(site), cookie.Value)
	if err != nil || subtle.ConstantTimeCompare([]byte(query.Get("state")), []byte(a.State)) != 1 {
		return User{}, "/", ErrExpired
	}
	http.SetCookie(w, site.cookie("", -1))
	switch {
	case query.Has("error") || query.Get("code") == "":
		err = covey.Errorf(covey.Denied, "the provider returned the error %.60q: %.200q", query.Get("error"), query.Get("error_description"))
	case cmp.Or(query.Get("iss"), a.Issuer) != a.Issuer: // RFC 9207 section 2.4
		err = covey.Errorf(covey.Denied, "the response is from another issuer, %.100q", query.Get("iss"))
	default:
		u, err = s.redeem(r.Context(), a, query.Get("code"))
	}
	return u, a.Next, s.logFailure(err)
}

// redeem exchanges an authorization code for an ID token, and verifies it as OpenID Connect Core
// section 3.1.3.7 requires.
func (s *Service) redeem(ctx context.Context, a attempt, code string) (User, error) {
	p, client, release, err := s.connect(ctx)
	if err != nil {
		return User{}, err
	}
	defer release()
	if p.settings.Issuer != a.Issuer {
		return User{}, ErrExpired
	}
	ctx, client.RedirectURL = oidc.ClientContext(ctx, p.client), a.Redirect
	response, err := client.Exchange(ctx, code, oauth2.VerifierOption(a.Verifier))
	if rejection := (*oauth2.RetrieveError)(nil); errors.As(err, &rejection) && rejection.Response.StatusCode < 500 {
		return User{}, covey.Errorf(covey.Denied, "the provider rejected the code or the client secret: status %d, %.60q", rejection.Response.StatusCode, rejection.ErrorCode)
	} else if err != nil {
		return User{}, covey.Errorf(covey.Unavailable, "request the ID token: %.300q", err.Error())
	}
	raw, _ := response.Extra("id_token").(string)
	token, err := p.verify(ctx, raw, client.ClientSecret, s.cfg.Now)
	if err != nil {
		return User{}, covey.Errorf(covey.Denied, "verify the ID token: %.300q", err.Error())
	}
	var claims struct {
		Email           string `json:"email"`
		AuthorizedParty string `json:"azp"`
	}
	u := User{Identity: directory.Identity{Issuer: a.Issuer, Subject: token.Subject}}
	switch err := cmp.Or(token.Claims(&claims), u.Check()); {
	case err != nil:
		return User{}, covey.Errorf(covey.Denied, "invalid ID token: %v", err)
	case token.Nonce != a.Nonce:
		return User{}, covey.Errorf(covey.Denied, "the ID token was issued for another login")
	case cmp.Or(claims.AuthorizedParty, client.ClientID) != client.ClientID,
		claims.AuthorizedParty == "" && len(token.Audience) > 1: // go-oidc checks only that Covey is among the audiences
		return User{}, covey.Errorf(covey.Denied, "the ID token was issued to another client")
	}
	u.Email = textclean.Line(claims.Email, covey.MaxLocalPart+1+covey.MaxDomain)
	return u, nil
}

// logFailure logs err, because the browser is shown only its Explanation, and returns it.
func (s *Service) logFailure(err error) error {
	if err != nil && !errors.Is(err, ErrNotConfigured) {
		s.log.Warn("OpenID Connect login failed", "err", err)
	}
	return err
}

// Explanation returns the HTTP status and the message for an error from Start, Finish or Link.
func Explanation(err error) (status int, message string) {
	status, text := explain(err)
	return status, string(text)
}

// explain returns keys of the catalogs, so that webmail can translate an Explanation.
func explain(err error) (int, i18n.Text) {
	switch {
	case errors.Is(err, ErrNotConfigured):
		return http.StatusNotFound, i18n.Text("Single sign-on is not set up. Log in with your password.")
	case errors.Is(err, ErrExpired):
		return http.StatusForbidden, i18n.Text("Your login timed out. Please log in again.")
	case errors.Is(err, covey.Exists):
		return http.StatusConflict, i18n.Text("That single sign-on account is already linked to another account.")
	case errors.Is(err, covey.Denied):
		return http.StatusForbidden, i18n.Text("Single sign-on failed. Try again, or log in with your password.")
	}
	return http.StatusServiceUnavailable, i18n.Text("Single sign-on is temporarily unavailable. Try again shortly, or log in with your password.")
}
