module go-shapes

go 1.27
