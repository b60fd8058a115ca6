// The program of pause containers, and a backend for routes.
module quorate/tests/kubernetes

go 1.27
