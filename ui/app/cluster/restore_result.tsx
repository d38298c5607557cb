// SPDX-License-Identifier: AGPL-3.0-or-later

/** Shows the result of the last etcd restore, and the manual steps that it has left. @module */

import { useState } from "react";
import { instantMs } from "../../../lib/cosi/resource.ts";
import {
  type EtcdRecoveryStatusSpec,
  EtcdRecoveryStatusSpec_Phase as Phase,
} from "../../../proto/gen/batuta/recovery_pb.ts";
import { EtcdRecoveryStatus } from "../../../resources/backup/etcd_recovery.ts";
import { useNamesIn } from "../../core/hooks/host_names.ts";
import { useNow } from "../../core/hooks/now.ts";
import { useExisting } from "../../core/hooks/resources.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { Button } from "../../core/parts/button.tsx";
import { Text, Time } from "../../core/parts/text.tsx";

/** How long after its start an abandoned or incomplete restore is shown on every tab. */
const SHOWN_MS = 3_600_000;

function useLastRestore(id: string): EtcdRecoveryStatusSpec | undefined {
  const run = useExisting(EtcdRecoveryStatus, id).value?.spec;
  return run?.phase === Phase.DONE || run?.phase === Phase.ABANDONED ? run : undefined;
}

/** One line about the last restore that has ended. */
export function LastRestore({ id }: { readonly id: string }) {
  const run = useLastRestore(id);
  const named = useNamesIn([run?.reason ?? ""]);
  if (run === undefined) return null;
  return (
    <p className="muted">
      Last restore, <Time ms={instantMs(run.started)} />:{" "}
      <Text
        value={run.phase === Phase.DONE
          ? `etcd was restored from ${run.snapshot}.`
          : `abandoned, because ${named(run.reason)}.`}
      />
    </p>
  );
}

/** A notice about a restore that was abandoned or has left manual steps. Success needs none. */
export function RestoreFollowUp({ id }: { readonly id: string }) {
  const run = useLastRestore(id);
  const [dismissedMs, dismiss] = useState(0);
  const startedMs = instantMs(run?.started);
  const isRecent = useNow(60_000) - startedMs < SHOWN_MS;
  const { phase, reason = "", missedKubelets = [], stale = [] } = run ?? {};
  const lines = [
    isRecent && phase === Phase.ABANDONED && reason,
    isRecent && missedKubelets.length > 0 &&
    `Restart the kubelet, or reboot: ${missedKubelets.join(", ")}.`,
    stale.length > 0 &&
    `Start these machines one at a time, or remove them from the cluster: ${stale.join(", ")}.`,
  ].flatMap((line) => line || []);
  const named = useNamesIn(lines);
  if (lines.length === 0 || dismissedMs === startedMs) return null;
  return (
    <Notice
      tone={phase === Phase.ABANDONED ? "attention" : "changing"}
      title={phase === Phase.ABANDONED
        ? "The etcd restore was abandoned"
        : "The etcd restore has left steps for you"}
    >
      <div className="row">
        <span className="grow">
          <Text value={named(lines.join(" "))} />
        </span>
        <Button label="Dismiss" kind="quiet" run={() => dismiss(startedMs)} />
      </div>
    </Notice>
  );
}
