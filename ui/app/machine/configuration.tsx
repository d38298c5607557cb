// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The Configuration tab of a machine: pending changes, the last applied change and the full
 * configuration.
 *
 * @module
 */

import { redactUrlPasswords } from "../../../lib/base/redact.ts";
import { writtenMs } from "../../../lib/cosi/resource.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachinePendingUpdate } from "../../../resources/config/machine_config.ts";
import { path, useHost } from "../../core/hooks/host.ts";
import { useExisting } from "../../core/hooks/resources.ts";
import { usePermissions } from "../../core/hooks/permissions.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { Diff } from "../../core/parts/diff.tsx";
import { Empty } from "../../core/parts/load.tsx";
import { Section } from "../../core/parts/page.tsx";
import { Time } from "../../core/parts/text.tsx";
import { MachineResult } from "../configuration/result.tsx";
import { type MachineProps, useAppliedDiffs } from "./machine_hooks.ts";

/** Renders the Configuration tab. */
export function MachineConfiguration({ machine }: MachineProps) {
  const { metadata: { id }, spec: { cluster } } = machine;
  const { navigate } = useHost();
  const needs = { role: "Operator", cluster } as const;
  const may = usePermissions().may(needs);
  const error = useExisting(ClusterMachineStatus, id).value?.spec.lastConfigError;
  const pending = useExisting(MachinePendingUpdate, may ? id : undefined).value?.spec;
  const last = useAppliedDiffs(machine).value?.at(-1);
  if (cluster === "") {
    return (
      <Empty title="No configuration yet">
        A machine gets its configuration from the cluster that it is added to.
      </Empty>
    );
  }
  return (
    <>
      {error && (
        <Notice tone="attention" title="The last configuration was not applied">{error}</Notice>
      )}
      {pending?.upgrade && (
        <Notice tone="changing" title="An upgrade is pending">
          {`From Talos ${pending.upgrade.fromVersion} to ${pending.upgrade.toVersion}`}
        </Notice>
      )}
      {pending?.configDiff && (
        <Section title="Pending changes">
          <Diff label="Pending diff" unified={redactUrlPasswords(pending.configDiff)} />
        </Section>
      )}
      {last && (
        <Section title="Last change" summary={<Time ms={writtenMs(last.metadata)} />}>
          <Diff label="Last diff" unified={redactUrlPasswords(last.spec.diff)} />
        </Section>
      )}
      <Section
        title="Full configuration"
        summary="secrets are hidden"
        actions={[{
          label: "Edit patches",
          needs,
          run: () => navigate(path`/clusters/${cluster}/config?machine=${id}`),
        }]}
      >
        <MachineResult machine={id} />
      </Section>
    </>
  );
}
