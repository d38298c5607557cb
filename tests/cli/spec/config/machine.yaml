version: v1alpha1
machine:
    type: worker
    token: 2ehvu5.kf7q24lilfoplid0
    ca:
        crt: LS0tCg==
        key: ""
    certSANs: []
    install:
        disk: /dev/sda
        wipe: false
cluster:
    controlPlane:
        endpoint: https://cp.example.org:6443
