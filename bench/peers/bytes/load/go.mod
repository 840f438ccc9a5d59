module thinload

go 1.27
