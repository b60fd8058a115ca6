module example.com/quorate.git/client/go

// The first release with range over functions, which Client.Events needs.
go 1.23
