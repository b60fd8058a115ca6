package quorate

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"time"
)

const reloadEvery = time.Second

// TokenFile returns a function for Options.Token that reads a file, such as that of a mounted Secret.
func TokenFile(path string) func() (string, error) {
	return func() (string, error) {
		token, err := os.ReadFile(path)
		return string(token), err
	}
}

// CAFile returns a function for Options.RootCAs that reads a file of PEM certificates, such as ca.crt.
func CAFile(path string) func() (*x509.CertPool, error) {
	return func() (*x509.CertPool, error) {
		pem, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		pool := x509.NewCertPool()
		if !pool.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("%s has no PEM certificate", path)
		}
		return pool, nil
	}
}

// credentials has the last valid token and CAs. Calls never wait for their sources.
type credentials struct {
	authorization atomic.Pointer[string]        // the header's value; nil without a token
	rootCAs       atomic.Pointer[x509.CertPool] // nil for those of Config.TLS

	loadToken   func() (string, error)         // may be nil
	loadRootCAs func() (*x509.CertPool, error) // may be nil
	warnings    *warnings
}

func newCredentials(config Config, options Options, warnings *warnings) (*credentials, error) {
	c := &credentials{loadToken: options.Token, loadRootCAs: options.RootCAs, warnings: warnings}
	if config.Token != "" {
		if options.Token != nil {
			return nil, invalid("Token: is set in both Config and Options; use one of them")
		}
		if err := c.setToken(config.Token); err != nil {
			return nil, invalid("Token: %w", err)
		}
	}
	if err := c.reloadToken(); err != nil {
		return nil, invalid("Token: %w", err)
	}
	if err := c.reloadRootCAs(); err != nil {
		return nil, invalid("RootCAs: %w", err)
	}
	return c, nil
}

// keepCurrent reloads the credentials until ctx ends.
func (c *credentials) keepCurrent(ctx context.Context) {
	for sleep(ctx, reloadEvery) {
		c.reload()
	}
}

func (c *credentials) reload() {
	if err := c.reloadToken(); err != nil {
		c.warnings.warn(staleToken, slog.Any("error", err))
	}
	if err := c.reloadRootCAs(); err != nil {
		c.warnings.warn(staleCAs, slog.Any("error", err))
	}
}

func (c *credentials) reloadToken() error {
	if c.loadToken == nil {
		return nil
	}
	token, err := withoutPanic(c.loadToken)
	if err != nil {
		return err
	}
	// A file is empty for a moment while it is being overwritten.
	if strings.TrimSpace(token) == "" {
		return errors.New("the token is empty")
	}
	return c.setToken(token)
}

// setToken rejects what net/http would reject with each request, which would pass for an outage.
func (c *credentials) setToken(token string) error {
	token = strings.TrimSpace(token)
	if !isValidInHeader(token) {
		return errors.New("the token contains a line break or another control character; give only the token itself")
	}
	authorization := "Bearer " + token
	c.authorization.Store(&authorization)
	return nil
}

func (c *credentials) reloadRootCAs() error {
	if c.loadRootCAs == nil {
		return nil
	}
	pool, err := withoutPanic(c.loadRootCAs)
	if err != nil {
		return err
	}
	if pool == nil {
		return errors.New("the pool is nil; use x509.SystemCertPool to trust the system's CAs")
	}
	c.rootCAs.Store(pool)
	return nil
}

func withoutPanic[T any](load func() (T, error)) (value T, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("the function has panicked: %v", cause)
		}
	}()
	return load()
}

func isValidInHeader(value string) bool {
	return !strings.ContainsFunc(value, func(c rune) bool { return c < ' ' && c != '\t' || c == '\x7f' })
}
