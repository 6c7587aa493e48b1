"""The signed archive of the log: its format, the archiver that writes it, and its verification.

This runs only in commands. A node never imports it, so it holds neither the key nor the libraries for Ed25519 and S3.
docs/archive-format.md specifies the format.

Reading order: `forms` and `lines` (events as lines), `merkle` and `keys` (hashes and signatures), `parts` (the files),
`stores` and `s3` (where they are), `sources` and `archiver` (writing), `reader`, `verification` and `proofs` (reading),
`history` (an archive as the source of queries).
"""
