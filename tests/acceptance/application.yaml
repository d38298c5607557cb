# SPDX-License-Identifier: AGPL-3.0-or-later
#
# Two replicas, and a client that calls them by name twice per second. Both need only the Perl of
# the kubelet's image, which every site can pull. application.ts fills in the image.
apiVersion: v1
kind: Namespace
metadata: { name: acceptance }
---
apiVersion: v1
kind: Service
metadata: { name: web, namespace: acceptance }
spec: { selector: { app: web }, ports: [{ port: 80, targetPort: 8080 }] }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: web, namespace: acceptance }
spec:
  replicas: 2
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec:
      # As PID 1, the server ignores SIGTERM, so it answers until its endpoint is removed.
      terminationGracePeriodSeconds: 5
      tolerations: [{ key: node-role.kubernetes.io/control-plane, operator: Exists }]
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              preference:
                matchExpressions:
                  - { key: node-role.kubernetes.io/control-plane, operator: DoesNotExist }
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                labelSelector: { matchLabels: { app: web } }
                topologyKey: kubernetes.io/hostname
      containers:
        - name: web
          image: IMAGE
          resources: { requests: { cpu: 50m } }
          readinessProbe: { tcpSocket: { port: 8080 }, periodSeconds: 2, timeoutSeconds: 5 }
          command: [perl, -MIO::Socket::IP, -e]
          args:
            - |
                $SIG{PIPE} = "IGNORE";
                my $server = IO::Socket::IP->new(LocalPort => 8080, Listen => 64, ReuseAddr => 1) or die $@;
                while (1) { my $client = $server->accept or next; print $client "x" x 4095, "\n" }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: client, namespace: acceptance }
spec:
  selector: { matchLabels: { app: client } }
  template:
    metadata: { labels: { app: client } }
    spec:
      terminationGracePeriodSeconds: 1
      tolerations: [{ key: node-role.kubernetes.io/control-plane, operator: Exists }]
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              preference:
                matchExpressions: [{ key: node-role.kubernetes.io/control-plane, operator: Exists }]
      containers:
        - name: client
          image: IMAGE
          command: [perl, -MIO::Socket::IP, -MPOSIX, -e]
          args:
            - |
                $| = 1;
                my ($run, $requests, $failed, $in_a_row) = (int rand 1e9, 0, 0, 0);
                while (1) {
                  unless (fork // die $!) {
                    alarm 4;
                    my $server = IO::Socket::IP->new("web:80") or exit 1;
                    exit(length(readline $server) == 4096 ? 0 : 1);
                  }
                  select undef, undef, undef, 0.5;
                  while (waitpid(-1, WNOHANG) > 0) {
                    $requests++;
                    if ($?) { $failed++; $in_a_row = 0 } else { $in_a_row++ }
                  }
                  print "requests $run $requests $failed $in_a_row\n";
                }
