// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Shows the generated configuration of one machine, and marks the patch that each line comes from.
 *
 * @module
 */

import { useEffect, useLayoutEffect, useMemo, useRef } from "react";
import { codeOf } from "../../../lib/base/errors.ts";
import { type MachineConfigReply, PreviewService } from "../../../proto/gen/batuta/preview_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import type { MachineRow } from "../../core/fleet/row.ts";
import { useCall } from "../../core/hooks/call.ts";
import { path, useParam } from "../../core/hooks/host.ts";
import { useExisting } from "../../core/hooks/resources.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { CopyButton } from "../../core/parts/button.tsx";
import { Select } from "../../core/parts/form.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Section } from "../../core/parts/page.tsx";
import { Link, Text } from "../../core/parts/text.tsx";
import { YamlText } from "../../core/parts/yaml_text.tsx";
import { changesOf } from "../../core/preview/preview_result.ts";
import type { Write } from "../../core/preview/steps.ts";
import { visible } from "../../core/text/safe.ts";
import "./configuration.css";

interface ResultProps {
  /** The patch whose lines are scrolled into view. */
  readonly patch?: string;
  /** An unapplied write to include in the result. */
  readonly draft?: Write | undefined;
  /** Changes whenever the draft does. */
  readonly revision?: string;
}

/** Debounce: the server is queried after typing has paused for this long. */
const DEBOUNCE_MS = 500;

/** Shows a machine selector and the configuration of the selected machine. */
export function ResultSection(
  { members, ...props }: ResultProps & { readonly members: readonly MachineRow[] },
) {
  const [requested, choose] = useParam("machine");
  const machine = (members.find(({ id }) => id === requested) ?? members[0])?.id;
  return (
    <Section
      title="Result"
      summary={props.draft ? "with your draft, without secrets" : "without secrets"}
    >
      {machine === undefined
        ? (
          <p className="muted">
            No machine is in this scope, so the patch applies to none. The scope is the part of the
            cluster that the patch targets.
          </p>
        )
        : (
          <>
            <Select
              label="Machine"
              value={machine}
              onChange={choose}
              options={members.map(({ id, name, role }) => ({
                value: id,
                label: `${name} (${role})`,
              }))}
            />

            <MachineResult key={machine} machine={machine} {...props} />
          </>
        )}
    </Section>
  );
}

/** Shows the generated configuration of a cluster member. */
export function MachineResult(
  { machine, patch = "", draft, revision }: ResultProps & { readonly machine: string },
) {
  const status = useExisting(ClusterMachineStatus, machine).value?.metadata;
  const answer = useCall(
    (api, signal) =>
      api.client(PreviewService).machineConfig({
        machine,
        changes: changesOf(draft ? [draft] : []),
      }, { signal }),
    [machine],
  );
  // Use `retry` instead of new dependencies, so that the last result stays visible while loading.
  const retry = useRef(answer.retry);
  retry.current = answer.retry;
  const isAsked = answer.status !== "loading";
  useEffect(() => {
    const timer = setTimeout(() => retry.current(), DEBOUNCE_MS);
    return () => clearTimeout(timer);
  }, [revision, status?.version, isAsked]);
  const isRefused = draft !== undefined && codeOf(answer.error) === "invalidArgument";
  return (
    <>
      <Load
        of={isRefused ? { ...answer, status: "ready" } : answer}
        what="the configuration"
        needs="Operator"
        empty={null}
      >
        {(reply) => (
          <>
            {reply.error && (
              <Notice tone="attention" title="The patches produce an invalid configuration">
                <Text value={reply.error} lines />
              </Notice>
            )}
            <Lines
              reply={reply}
              patch={patch}
              cluster={status?.labels[LABEL_CLUSTER] ?? ""}
              machine={machine}
            />
          </>
        )}
      </Load>
      {isRefused && (
        <p className="muted">
          The configuration preview is updated when the errors in the draft are fixed.
        </p>
      )}
    </>
  );
}

/** Groups consecutive lines by the patch they come from. An empty origin means generated lines. */
function runsOf({ text, origins, patches }: MachineConfigReply) {
  const runs: { origin: string; lines: string[] }[] = [];
  for (const [at, line] of text.trimEnd().split("\n").entries()) {
    const origin = patches[(origins[at] ?? 0) - 1] ?? "";
    if (runs.at(-1)?.origin !== origin) runs.push({ origin, lines: [] });
    runs.at(-1)?.lines.push(line);
  }
  return runs;
}

function Lines(
  { reply, patch, cluster, machine }: Record<"patch" | "cluster" | "machine", string> & {
    reply: MachineConfigReply;
  },
) {
  const box = useRef<HTMLDivElement>(null);
  const runs = useMemo(() => runsOf(reply), [reply]);
  useLayoutEffect(() => {
    const own = box.current?.querySelector<HTMLElement>(".own");
    if (own) box.current?.scrollTo({ top: own.offsetTop - 100 });
  }, [reply.text, patch]);
  return (
    <>
      <div className="origins" ref={box} role="group" aria-label="Configuration" tabIndex={0}>
        {runs.map(({ origin, lines }, at) => {
          const text = (
            <pre
              key={at}
              className="mono"
            ><YamlText text={visible(lines.join("\n"), { lines: true })} /></pre>
          );
          return origin === "" ? text : (
            <div
              key={at}
              role="group"
              aria-label={`From ${visible(origin)}`}
              className={origin === patch ? "own" : ""}
            >
              <small>
                {origin === patch ? "this patch" : (
                  <Link
                    to={path`/clusters/${cluster}/config?patch=${origin}&machine=${machine}`}
                  >
                    {origin}
                  </Link>
                )}
              </small>
              {text}
            </div>
          );
        })}
      </div>
      <div className="row">
        <span className="muted grow">
          {reply.patches.includes(patch) && !runs.some(({ origin }) => origin === patch)
            ? "No line comes from this patch: it only deletes fields, repeats existing values, or is overridden by a later patch."
            : "Unmarked lines are generated by the server."}
        </span>
        <CopyButton text={reply.text} />
      </div>
    </>
  );
}
