module weir.invalid/weir

go 1.23
