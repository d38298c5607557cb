# Sets Ceph's noout flag while machines are down. Add it to your list of hooks, with the image of
# your Ceph version. It has not been tested against a real Ceph.
#
# The flag stays set while any machine is drained, out of service or stuck in an upgrade. Ceph does
# not replace the copies of a failed disk during that time.
- name: noout
  scope: cluster
  before:
    metadata: { namespace: rook-ceph }
    spec:
      template:
        spec:
          containers:
            - name: ceph
              image: quay.io/ceph/ceph:v19
              command: [ceph, --conf=/dev/null, osd, set, noout]
              env: &ceph
                - name: MONS
                  valueFrom: { secretKeyRef: { name: rook-ceph-config, key: mon_host } }
                - name: NAME
                  valueFrom: { secretKeyRef: { name: rook-ceph-mon, key: ceph-username } }
                - name: KEY
                  valueFrom: { secretKeyRef: { name: rook-ceph-mon, key: ceph-secret } }
                - name: CEPH_ARGS
                  value: -m $(MONS) --name $(NAME) --key $(KEY)
  after:
    metadata: { namespace: rook-ceph }
    spec:
      template:
        spec:
          containers:
            - name: ceph
              image: quay.io/ceph/ceph:v19
              command: [ceph, --conf=/dev/null, osd, unset, noout]
              env: *ceph
