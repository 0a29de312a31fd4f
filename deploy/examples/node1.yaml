# Machine node1 of a cluster of three: copy this to /etc/weir/weir.yaml there.
advertise: node1
peers: [node2, node3]
listen: ['*']
data_dir: /var/lib/weir/weir-data

# The same file on all three machines.
cluster_secret_file: /etc/weir/secret

# Clients on other machines are refused until you run `weir access on` (docs/access.md).
