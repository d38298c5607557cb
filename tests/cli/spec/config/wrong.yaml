version: v1alpha1
machine:
    type: wrker
    hostname: a
    network:
        interfaces:
            - interface: eth0
              mtu: large
cluster: {}
