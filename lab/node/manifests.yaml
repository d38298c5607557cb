# SPDX-License-Identifier: AGPL-3.0-or-later
#
# The workloads have the names and labels that Talos gives them. manifests.ts fills in the values.
apiVersion: v1
kind: Secret
metadata: { name: bootstrap-token-__tokenId__, namespace: kube-system }
type: bootstrap.kubernetes.io/token
stringData:
  token-id: "__tokenId__"
  token-secret: "__tokenSecret__"
  usage-bootstrap-authentication: "true"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: "system-bootstrap-node-bootstrapper" }
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:node-bootstrapper
subjects: [{ apiGroup: rbac.authorization.k8s.io, kind: Group, name: "system:bootstrappers" }]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: "system-bootstrap-approve-node-client-csr" }
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:certificates.k8s.io:certificatesigningrequests:nodeclient
subjects: [{ apiGroup: rbac.authorization.k8s.io, kind: Group, name: "system:bootstrappers" }]
---
apiVersion: v1
kind: ConfigMap
metadata: { name: kubeconfig-in-cluster, namespace: kube-system }
data:
  kubeconfig: |
    current-context: local
    contexts: [{ name: local, context: { cluster: local, user: pod } }]
    users: [{ name: pod, user: { tokenFile: /var/run/secrets/kubernetes.io/serviceaccount/token } }]
    clusters:
      - name: local
        cluster:
          server: __endpoint__
          certificate-authority: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt
---
apiVersion: v1
kind: ServiceAccount
metadata: { name: kube-proxy, namespace: kube-system }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: "kube-proxy" }
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:node-proxier
subjects: [{ kind: ServiceAccount, name: kube-proxy, namespace: kube-system }]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: kube-proxy, namespace: kube-system, labels: { k8s-app: kube-proxy, tier: node } }
spec:
  selector: { matchLabels: { k8s-app: kube-proxy, tier: node } }
  template:
    metadata: { labels: { k8s-app: kube-proxy, tier: node } }
    spec:
      hostNetwork: true
      priorityClassName: system-cluster-critical
      serviceAccountName: kube-proxy
      tolerations: [{ operator: Exists }]
      volumes:
        - { name: config, configMap: { name: kubeconfig-in-cluster } }
      containers:
        - name: kube-proxy
          env: [{ name: NODE_NAME, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }]
          resources: { requests: { cpu: 100m, memory: 50Mi } }
          securityContext: { capabilities: { add: [NET_ADMIN] } }
          volumeMounts: [{ name: config, mountPath: /etc/kubernetes }]
          image: "__proxyImage__"
          command: [kube-proxy]
          args: __proxyArgs__
---
apiVersion: v1
kind: ServiceAccount
metadata: { name: flannel, namespace: kube-system }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: "flannel" }
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:node-proxier
subjects: [{ kind: ServiceAccount, name: flannel, namespace: kube-system }]
---
# Flannel has no package. Like Flannel, this script watches the Nodes and routes their pod subnets
# over VXLAN, reads the CA once, and exits if it cannot reach the API at its start. After a boot,
# no pod starts until it has written a file to /run/flannel.
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: kube-flannel, namespace: kube-system, labels: { k8s-app: flannel, tier: node } }
spec:
  selector: { matchLabels: { k8s-app: flannel, tier: node } }
  template:
    metadata: { labels: { k8s-app: flannel, tier: node } }
    spec:
      hostNetwork: true
      priorityClassName: system-node-critical
      serviceAccountName: flannel
      tolerations: [{ operator: Exists }]
      volumes:
        - { name: cni, hostPath: { path: /etc/cni/net.d } }
        - { name: run, hostPath: { path: /run/flannel, type: DirectoryOrCreate } }
      containers:
        - name: kube-flannel
          env: [{ name: NODE_NAME, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }]
          resources: { requests: { cpu: 100m, memory: 50Mi } }
          securityContext: { capabilities: { add: [NET_ADMIN] } }
          volumeMounts:
            - { name: cni, mountPath: /etc/cni/net.d }
            - { name: run, mountPath: /run/flannel }
          image: ghcr.io/siderolabs/flannel:0.28.8
          command: [sh, -ec]
          args:
            - |
                trap exit TERM
                account=/var/run/secrets/kubernetes.io/serviceaccount
                cp $account/ca.crt /tmp
                row='{.spec.podCIDR} {.status.addresses[?(@.type=="InternalIP")].address}{"\n"}'
                nodes() {
                  kubectl --server '__endpoint__' --certificate-authority /tmp/ca.crt \
                    --token "$(cat $account/token)" get nodes -o "jsonpath=$row" "$@"
                }
                mac() { printf 02:00:%02x:%02x:%02x:%02x $(echo ${1%/*} | tr . ' '); }
                until own=$(nodes "$NODE_NAME") || exit; own=${own%% *}; [ "$own" ]; do sleep 1; done
                mtu=$(($(ip -o link show eth0 | cut -d ' ' -f 5) - 50))
                if ! ip -d -o link show flannel.1 | grep -q "$(mac $own).*dstport __vxlanPort__ "; then
                  ip link delete flannel.1 || :
                  ip link add flannel.1 address $(mac $own) up \
                    type vxlan id 1 dev eth0 dstport __vxlanPort__ nolearning
                fi
                ip address replace ${own%/*}/32 dev flannel.1
                nft 'add table ip flannel; delete table ip flannel; table ip flannel { chain out {
                  type nat hook postrouting priority 110
                  ip saddr __podSubnet__ ip daddr != __podSubnet__ masquerade; }; }'
                echo '{"cniVersion": "1.0.0", "name": "cbr0", "plugins": [{"type": "bridge",
                  "mtu": '$mtu', "isDefaultGateway": true, "hairpinMode": true,
                  "ipam": {"type": "host-local", "subnet": "'$own'",
                  "resolvConf": "/run/flannel/started"}}]}' >/etc/cni/net.d/new
                : >/run/flannel/started
                mv /etc/cni/net.d/new /etc/cni/net.d/10-flannel.conflist
                set +e
                while :; do nodes --watch; sleep 3; done | while read subnet address rest; do
                  [ "$address" ] && [ $subnet != $own ] || continue
                  bridge fdb replace $(mac $subnet) dev flannel.1 dst $address
                  ip neighbour replace ${subnet%/*} lladdr $(mac $subnet) dev flannel.1
                  ip route replace $subnet via ${subnet%/*} dev flannel.1 onlink
                done &
                wait
---
apiVersion: v1
kind: ServiceAccount
metadata: { name: coredns, namespace: kube-system }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: "coredns" }
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: view
subjects: [{ kind: ServiceAccount, name: coredns, namespace: kube-system }]
---
apiVersion: v1
kind: ConfigMap
metadata: { name: coredns, namespace: kube-system }
data:
  Corefile: |
    . {
      errors
      health {
        lameduck 5s
      }
      ready
      kubernetes __domain__ in-addr.arpa
      forward . /etc/resolv.conf
      loop
      reload
    }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: coredns, namespace: kube-system, labels: { k8s-app: kube-dns } }
spec:
  replicas: 2
  selector: { matchLabels: { k8s-app: kube-dns } }
  template:
    metadata: { labels: { k8s-app: kube-dns } }
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                labelSelector: { matchLabels: { k8s-app: kube-dns } }
                topologyKey: kubernetes.io/hostname
      dnsPolicy: Default
      priorityClassName: system-cluster-critical
      serviceAccountName: coredns
      tolerations: [{ key: node-role.kubernetes.io/control-plane, operator: Exists }]
      volumes: [{ name: config, configMap: { name: coredns } }]
      containers:
        - name: coredns
          image: registry.k8s.io/coredns/coredns:v1.14.6
          command: [coredns, -conf, /etc/coredns/Corefile]
          resources: { requests: { cpu: 100m, memory: 70Mi } }
          volumeMounts: [{ name: config, mountPath: /etc/coredns }]
          readinessProbe: {
            httpGet: { path: /ready, port: 8181 },
            periodSeconds: 3,
            timeoutSeconds: 5,
          }
---
apiVersion: v1
kind: Service
metadata: { name: kube-dns, namespace: kube-system, labels: { k8s-app: kube-dns } }
spec:
  clusterIP: __clusterDns__
  selector: { k8s-app: kube-dns }
  ports: [{ name: dns, port: 53, protocol: UDP }, { name: dns-tcp, port: 53, protocol: TCP }]
