"""The web page at `/`: `page.py` serves `page.html`, which reads the public routes. It imports nothing of the node."""
