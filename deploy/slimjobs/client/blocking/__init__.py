"""The client's I/O, for threads. Except for `runtime` and `connection`, it is generated from `asynchronous`."""
