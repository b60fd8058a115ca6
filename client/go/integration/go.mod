// The tests that need a node or chi. As a module of their own, they add no dependency to the client.
module example.com/quorate.git/client/go/integration

go 1.27

require (
	example.com/quorate.git/client/go v0.0.0
	github.com/go-chi/chi/v5 v5.5.0
)

replace example.com/quorate.git/client/go => ../
