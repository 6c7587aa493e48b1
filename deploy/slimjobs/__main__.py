"""`python -m slimjobs`."""

from slimjobs.deploy.entry import main

if __name__ == "__main__":
    main()
