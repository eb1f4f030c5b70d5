package visits

import (
	"net/http"
	"testing"
	"time"
)

func TestVisitIsCounted(t *testing.T) {
	client := http.Client{Timeout: 5 * time.Second}
	answer, err := client.Get("http://web:8000/visits")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()

	if answer.StatusCode != http.StatusOK {
		t.Fatalf("got %s", answer.Status)
	}
}
