package main

import (
	"log"
	"net/http"
	"path"
)

func main() {
	db, err := openDatabase()
	if err == nil {
		_, err = db.Exec("CREATE TABLE IF NOT EXISTS notes(name)")
	}
	if err != nil {
		log.Fatal(err)
	}
	http.HandleFunc("/notes/", func(response http.ResponseWriter, request *http.Request) {
		if _, err := db.Exec("INSERT INTO notes VALUES(?)", path.Base(request.URL.Path)); err != nil {
			http.Error(response, err.Error(), http.StatusInternalServerError)
		}
	})
	log.Fatal(http.ListenAndServe("127.0.0.1:3000", nil))
}
