module example.com/quorate.git/client/go

go 1.27
