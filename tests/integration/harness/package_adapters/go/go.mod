module weir.invalid/adapter

go 1.23

require weir.invalid/weir v1.0.0

replace weir.invalid/weir => ../../../../../clients/go
