"""What the log says about the cluster itself: its id, its event level, and which node has each member's name.

Raft decides who votes. The state adds the names, and remembers the nodes that lost theirs, so that these never vote
again. It also keeps the latest report of how much of the log each member has dropped and each archive has copied, of
failing watches and effects, and of the Jobs of other clusters. Every node can therefore list these problems.
"""
