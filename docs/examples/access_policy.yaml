# Who may what on which cluster. Apply it as an Admin, on a server with auth.enabled.
metadata:
  namespace: default
  type: AccessPolicies.omni.sidero.dev
  id: access-policy
spec:
  usergroups:
    developers:
      users:
        - match: "*@dev.example.com"
        - name: ci
  clustergroups:
    development:
      clusters:
        - match: dev-*
  rules:
    - users: [group/developers]
      clusters: [group/development]
      role: Operator
    - users: [group/developers]
      clusters: [production]
      role: Reader
      kubernetes:
        impersonate:
          groups: [read-only]
  # The policy is refused when one of these fails.
  tests:
    - name: developers only look at production
      user:
        name: someone@dev.example.com
      cluster:
        name: production
      expected:
        role: Reader
        kubernetes:
          impersonate:
            groups: [read-only]
