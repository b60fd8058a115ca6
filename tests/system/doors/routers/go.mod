module quorate/tests/routers

go 1.26.0
