module quorate/tests/routers

go 1.27
