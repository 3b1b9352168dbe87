package config

import "testing"

func TestDidYouMean(t *testing.T) {
	t.Parallel()
	known := []string{"a", "orders", "orders-eu", "page-views", "shop.public.customers", "users"}
	for name, want := range map[string]string{
		"ordrs": "orders", "odrers": "orders", "ORDERS": "orders", "order": "orders", "pageviews": "page-views", "page_veiws": "page-views",
		"customers": "shop.public.customers", "shop.customers": "", "orders-us": "orders-eu", "A": "a",
		"orders": "", "b": "", "": "", "offers": "orders", "payments": "",
	} {
		if want != "" {
			want = "did you mean " + want + "?"
		}
		if got := DidYouMean(name, known); got != want {
			t.Errorf("%q: got %q, want %q", name, got, want)
		}
	}
}
