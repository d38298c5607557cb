// SPDX-License-Identifier: AGPL-3.0-or-later

/** Follows the log of a pod's container. @module */

import { useEffect } from "react";
import { type PodDetails, WorkloadService } from "../../../proto/gen/batuta/workloads_pb.ts";
import { mapRemote } from "../../core/connection/remote.ts";
import { useCall } from "../../core/hooks/call.ts";
import { useParam } from "../../core/hooks/host.ts";
import { Button } from "../../core/parts/button.tsx";
import { Checkbox, Select } from "../../core/parts/form.tsx";
import { LogView, TAIL } from "../machine/logs.tsx";
import "../machine/machine.css";

/** The minimum time between renders, in case a container floods its log. */
const DRAW_MS = 250;

/** Terminal colors are dropped. Other control characters are shown escaped. */
const COLOR = new RegExp(`${String.fromCharCode(27)}\\[[\\d;]{0,32}m`, "g");

/** Renders the log, with the choice of the container and of its previous run. */
export function PodLog({ pod, details }: {
  pod: { cluster: string; namespace: string; name: string };
  details: PodDetails;
}) {
  const [[chosen, choose], [run, setRun]] = [useParam("container"), useParam("run")];
  // Keeps the first choice, so that the log does not switch when another container fails.
  useEffect(() => void (chosen === "" && choose(details.logContainer)), [chosen]);
  const container = chosen || details.logContainer;
  const { state, restarts = 0 } = details.containers.find(({ name }) => name === container) ?? {};
  const previous = run === "previous";
  const log = useCall<{ lines: readonly string[]; hasEnded: boolean }>(
    async (api, signal, show) => {
      let [lines, isDrawn]: [readonly string[], boolean] = [[], true];
      const timer = setInterval(() => {
        if (!isDrawn) show({ lines, hasEnded: false });
        isDrawn = true;
      }, DRAW_MS);
      try {
        const request = { ...pod, container, previous, follow: !previous, tailLines: TAIL };
        for await (const reply of api.client(WorkloadService).getPodLog(request, { signal })) {
          const plain = reply.lines.slice(-TAIL).map((line) => line.replace(COLOR, ""));
          [lines, isDrawn] = [lines.concat(plain).slice(-TAIL), false];
        }
        return { lines, hasEnded: true };
      } finally {
        clearInterval(timer);
      }
    },
    [pod.cluster, pod.namespace, pod.name, container, previous],
  );
  // A restarted container has a new log.
  useEffect(() => {
    if (log.status === "failed" || log.value?.hasEnded) log.retry();
  }, [state, restarts]);
  const options = details.containers.map(({ name, kind }) => ({
    value: name,
    label: kind ? `${name} (${kind})` : name,
  }));
  const picker = (
    <>
      <Select inline label="Container" value={container} onChange={choose} options={options} />
      {(restarts > 0 || previous) && (
        <Checkbox
          label="Previous run"
          value={previous}
          onChange={(isOn) => setRun(isOn ? "previous" : "")}
        />
      )}
    </>
  );
  return (
    <div className="stack pod-log">
      <LogView
        of={mapRemote(log, ({ lines }) => lines)}
        name={`${pod.name}-${container}${previous ? "-previous" : ""}`}
        picker={picker}
      />
      {log.value?.hasEnded && !previous && (
        <div className="row">
          <span className="muted">The log stream has ended.</span>
          <Button label="Reconnect" run={log.retry} />
        </div>
      )}
    </div>
  );
}
