// A service on net/http with lib/pq.
package main

import (
	"database/sql"
	"encoding/json"
	"errors"
	"io"
	"log"
	"net/http"
	"os"
	"strconv"
	"strings"

	"github.com/lib/pq"
	"idem.invalid/idem"
)

const insert = "INSERT INTO charges (amount) VALUES (10)"

func main() {
	db := must(sql.Open("postgres", "sslmode=disable"))

	http.Handle("/charges", idem.Options{Guard: true}.ExactlyOnce(db, func(
		w http.ResponseWriter, r *http.Request, tx *sql.Tx,
	) error {
		var id int64
		err := tx.QueryRow(
			"INSERT INTO charges (amount) VALUES ($1) RETURNING id",
			r.FormValue("amount")).Scan(&id)
		if err != nil {
			return err
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusCreated)
		return json.NewEncoder(w).Encode(map[string]int64{"id": id})
	}))

	limited := must(sql.Open("postgres", "sslmode=disable"))
	limited.SetMaxOpenConns(4)
	http.Handle("/pooled", idem.ExactlyOnce(limited, func(_ http.ResponseWriter, _ *http.Request, tx *sql.Tx) error {
		must(tx.Exec(insert))
		_, err := limited.Exec("SELECT pg_sleep(0.01)")
		return err
	}))

	http.HandleFunc("/echo", func(w http.ResponseWriter, r *http.Request) {
		idem.Options{Schema: r.FormValue("schema"), Guard: r.FormValue("guard") != ""}.ExactlyOnce(db, echo).ServeHTTP(w, r)
	})
	http.HandleFunc("/finish", func(w http.ResponseWriter, r *http.Request) {
		tx := must(db.Begin())
		must(tx.Exec(insert))
		must(idem.Finish(tx, r, 201, nil, []byte("recorded")))
		must(0, tx.Commit())
	})
	http.HandleFunc("/uncast", func(w http.ResponseWriter, r *http.Request) {
		tx := must(db.Begin())
		defer tx.Rollback()
		must(tx.Exec(insert))
		var body any = must(io.ReadAll(r.Body))
		if r.FormValue("do") == "text" {
			body = string(body.([]byte))
		}
		if _, err := tx.Exec("SELECT idem.finish($1, $2, $3, $4)", r.Header.Get("Idempotency-Claim"), 201, "{}", body); err != nil {
			http.Error(w, string(err.(*pq.Error).Code)+" "+err.Error(), 400)
			return
		}
		must(0, tx.Commit())
	})
	http.HandleFunc("/broken-log", func(w http.ResponseWriter, r *http.Request) {
		log.SetOutput(brokenLog{})
		defer log.SetOutput(os.Stderr)
		idem.ExactlyOnce(db, echo).ServeHTTP(w, r)
	})
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), nil))
}

type brokenLog struct{}

func (brokenLog) Write([]byte) (int, error) { panic("https://chat.example/secret") }

func echo(w http.ResponseWriter, r *http.Request, tx *sql.Tx) error {
	body := must(io.ReadAll(r.Body))
	switch r.FormValue("do") {
	case "isolation":
		if _, err := tx.Exec("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE"); err != nil {
			return err
		}
	case "script":
		for _, statement := range strings.Split(r.FormValue("sql"), "|") {
			must(tx.Exec(statement))
		}
	case "savepoint":
		must(tx.Exec("SAVEPOINT a; " + insert + "; ROLLBACK TO a"))
	}
	if r.FormValue("do") != "steps" {
		must(tx.Exec(insert))
	}
	for _, step := range strings.Split(r.FormValue("then"), "|") {
		if step == "rollback()" {
			must(0, tx.Rollback())
		} else if step != "" {
			if _, err := tx.Exec(strings.TrimPrefix(step, "try ")); err != nil && !strings.HasPrefix(step, "try ") {
				return err
			}
		}
	}
	http.SetCookie(w, &http.Cookie{Name: "a", Value: "1"})
	http.SetCookie(w, &http.Cookie{Name: "b", Value: "2"})
	var headers map[string]string
	_ = json.Unmarshal([]byte(r.FormValue("headers")), &headers)
	for name, value := range headers {
		w.Header().Set(name, value)
	}
	w.WriteHeader(must(strconv.Atoi(r.FormValue("status"))))
	must(w.Write(body))
	switch r.FormValue("do") {
	case "raise":
		return errors.New("as asked")
	case "commit":
		return tx.Commit()
	case "sql":
		_, err := tx.Exec("COMMIT")
		return err
	case "rollback":
		return tx.Rollback()
	case "other":
		return sql.ErrTxDone // as from a second transaction that has timed out
	case "caught":
		_ = tx.Commit()
	case "panic":
		panic("as asked")
	case "stream":
		w.(http.Flusher).Flush()
	}
	return nil
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
