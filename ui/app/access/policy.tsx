// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Shows and edits the access policy: rules, groups and tests. Edits are validated in the browser
 * with the server's validation code.
 *
 * @module
 */

import { fromBinary } from "@bufbuild/protobuf";
import { useState } from "react";
import { checkPolicy } from "../../../access/policy/policy.ts";
import type { SpecOf } from "../../../lib/cosi/resource.ts";
import { ACCESS_POLICY_ID, AccessPolicy } from "../../../resources/auth/access_policy.ts";
import { yamlDocument } from "../../../resources/text/print.ts";
import { decode } from "../../core/connection/api.ts";
import { mapRemote } from "../../core/connection/remote.ts";
import { useKeys } from "../../core/hooks/keys.ts";
import { useRawResources } from "../../core/hooks/resources.ts";
import { usePermissions } from "../../core/hooks/permissions.ts";
import { Badge } from "../../core/parts/badge.tsx";
import type { Action } from "../../core/parts/button.tsx";
import { Empty, Load, onDemand } from "../../core/parts/load.tsx";
import { Facts, Section } from "../../core/parts/page.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Text } from "../../core/parts/text.tsx";

const DocumentDialog = onDemand(async () =>
  (await import("../resources/document_dialog.tsx")).DocumentDialog
);

type Policy = SpecOf<typeof AccessPolicy>;

/** A rule with its 1-based position in the policy. */
export type NumberedRule = Policy["rules"][number] & { readonly number: number };

const FIRST_POLICY = `metadata:
    type: ${AccessPolicy.type}
    id: ${ACCESS_POLICY_ID}
spec:
    usergroups:
        developers:
            users:
                - match: "*@dev.example.com"
    rules:
        - users: [group/developers]
          clusters: [staging]
          role: Operator
    # The policy is refused when one of these fails.
    tests:
        - name: developers stay out of production
          user: {name: someone@dev.example.com}
          cluster: {name: production}
          expected: {role: None}
`;

const COLUMNS: readonly Column<NumberedRule>[] = [
  { title: "Rule", width: 60, grow: 0, cell: (rule) => rule.number },
  { title: "Users", width: 180, grow: 2, cell: (rule) => rule.users.join(", ") },
  { title: "Clusters", width: 160, grow: 2, cell: (rule) => rule.clusters.join(", ") },
  { title: "Role", cell: (rule) => rule.role || "None" },
  {
    title: "Kubernetes groups",
    width: 160,
    cell: (rule) => rule.kubernetes?.impersonate?.groups.join(", "),
  },
];

/** Rules as a table. */
export function RuleTable({ rules }: { rules: readonly NumberedRule[] }) {
  return (
    <Table
      label="Rules"
      rows={rules}
      idOf={({ number }) => String(number)}
      columns={COLUMNS}
    />
  );
}

function validatePolicy(policy: Policy): string[] {
  const faults: string[] = [];
  checkPolicy(policy, (field, rule) => faults.push(`${field} ${rule}`));
  return faults;
}

/** Renders the Policy tab. */
export function PolicyRules() {
  const remote = mapRemote(
    useRawResources(AccessPolicy, { id: ACCESS_POLICY_ID }),
    (all) => all[0],
  );
  const [isEditing, setEditing] = useState(false);
  const disabled = usePermissions().identity === "anonymous" &&
    "An access policy requires auth.enabled";
  const stored = remote.value;
  const edit: Action = {
    label: stored ? "Edit policy" : "Create policy",
    needs: "Admin",
    disabled,
    run: () => setEditing(true),
  };
  useKeys({ e: () => remote.status === "ready" && !disabled && edit.run() });
  return (
    <>
      <Load
        of={remote}
        what="the policy"
        needs="Admin"
        empty={
          <Empty title="No access policy" action={edit}>
            Each account has the same role on all clusters. A policy grants a higher role on
            specific clusters.
          </Empty>
        }
      >
        {(raw) => <PolicySections policy={decode(AccessPolicy, raw).spec} edit={edit} />}
      </Load>
      {isEditing && (
        <DocumentDialog
          title="Access policy"
          stored={stored}
          start={stored ? yamlDocument(stored) : FIRST_POLICY}
          checkSpec={(spec) => validatePolicy(fromBinary(AccessPolicy.schema, spec))}
          onClose={() => setEditing(false)}
        />
      )}
    </>
  );
}

function PolicySections({ policy, edit }: { policy: Policy; edit: Action }) {
  const faults = validatePolicy(policy);
  const groups = [
    ...Object.entries(policy.userGroups).map(([name, { users }]) =>
      [
        `${name} (users)`,
        users.map((one) => one.name || one.match || one.labelSelectors.join(" and ")).join(", "),
      ] as const
    ),
    ...Object.entries(policy.clusterGroups).map(([name, { clusters }]) =>
      [`${name} (clusters)`, clusters.map((one) => one.name || one.match).join(", ")] as const
    ),
  ];
  return (
    <>
      <Section
        title="Rules"
        summary="The highest matching role applies. A rule never lowers a role."
        actions={[edit]}
      >
        <RuleTable rules={policy.rules.map((rule, index) => ({ ...rule, number: index + 1 }))} />
      </Section>
      <div className="cards">
        <Section title="Groups" summary={groups.length === 0 && "none"}>
          <Facts items={groups} />
        </Section>
        <Section title="Tests" summary={policy.tests.length === 0 && "none"}>
          {policy.tests.map(({ name, user, cluster }, index) => {
            const fault = faults.find((each) => each.startsWith(`spec.tests[${index}]`));
            return (
              <div key={index} className="row">
                <Badge tone={fault ? "attention" : "running"}>{fault ? "fails" : "passes"}</Badge>
                <Text value={fault ?? name} />
                <span className="muted">
                  <Text value={`${user?.name} on ${cluster?.name}`} />
                </span>
              </div>
            );
          })}
        </Section>
      </div>
    </>
  );
}
