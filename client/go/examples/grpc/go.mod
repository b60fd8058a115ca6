// An example of gRPC interceptors. As a module of its own, it adds no dependency to the client.
module example.com/quorate.git/client/go/examples/grpc

go 1.23.0

require (
	example.com/quorate.git/client/go v0.0.0
	google.golang.org/grpc v1.75.1 // a release that builds with the oldest Go that the client supports
)

require (
	golang.org/x/net v0.41.0 // indirect
	golang.org/x/sys v0.33.0 // indirect
	golang.org/x/text v0.26.0 // indirect
	google.golang.org/genproto/googleapis/rpc v0.0.0-20250707201910-8d1bb00bc6a7 // indirect
	google.golang.org/protobuf v1.36.6 // indirect
)

replace example.com/quorate.git/client/go => ../../
