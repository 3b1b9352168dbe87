package main

import (
	"fmt"
	"strconv"

	"github.com/lovoo/goka"
)

// traffic is a sequence of records to emit to a stream. next returns record i, or ok == false
// after the last one.
type traffic struct {
	stream goka.Stream
	next   func(i int) (key, value string, ok bool)
}

// users is the number of users. Each lives in one of four countries.
const users = 20

func user(i int) string { return "user-" + strconv.Itoa(i) }

// profile returns the name and country of user i.
func profile(i int) (name, country string, ok bool) {
	return user(i), []string{"at", "br", "ch", "za"}[i%4], i < users
}

// country returns the code and region of country i.
func country(i int) (code, region string, ok bool) {
	rows := [][2]string{{"at", "europe"}, {"br", "america"}, {"ch", "europe"}, {"za", "africa"}}
	if i == len(rows) {
		return "", "", false
	}
	return rows[i][0], rows[i][1], true
}

// click generates n clicks, spread evenly over the users.
func click(n int) func(i int) (string, string, bool) {
	return func(i int) (string, string, bool) {
		return user(i * 7 % users), fmt.Sprint("/page/", i%5), i < n
	}
}
