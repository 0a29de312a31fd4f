# Machine node3 of a cluster of three: copy this to /etc/weir/weir.yaml there.
advertise: node3
peers: [node1, node2]
listen: ['*']
data_dir: /var/lib/weir/weir-data

# The same file on all three machines.
cluster_secret_file: /etc/weir/secret

# Clients on other machines are refused until you run `weir access on` (docs/access.md).
