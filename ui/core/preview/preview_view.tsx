// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Renders a preview: the expected effects first, and then the requested changes.
 *
 * @module
 */

import { useMemo, useState } from "react";
import { writtenMs } from "../../../lib/cosi/resource.ts";
import { HistoryService } from "../../../proto/gen/batuta/history_pb.ts";
import type { Effect } from "../../../proto/gen/batuta/preview_pb.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { unacknowledgedOf } from "../../../resources/risk/risk.ts";
import { useCall } from "../hooks/call.ts";
import { useHostName } from "../hooks/fleet.ts";
import { useNamesIn } from "../hooks/host_names.ts";
import { Badge, Notice } from "../parts/badge.tsx";
import { Button } from "../parts/button.tsx";
import { Conflict, Diff } from "../parts/diff.tsx";
import { Code, Text, Time } from "../parts/text.tsx";
import { count, formatNumber } from "../text/format.ts";
import { describePreview } from "./action_text.ts";
import { commandOf, dataOf, masked, readableOf, withTimes } from "./documents.ts";
import { type PreviewResult, weightOf, type WriteConflict } from "./preview_result.ts";
import type { Plan } from "./proposal.ts";
import { isWrite, titleOf, type Write } from "./steps.ts";

const FIRST_ITEMS = 8;
const MORE_ITEMS = 100;
const WEIGHT_WORDS = { restart: "restarts services", reboot: "reboots", dataLoss: "loses data" };

function useFirst<T>(all: readonly T[]) {
  const [limit, setMost] = useState(FIRST_ITEMS);
  // The button for one or two more items would take as much room as they do.
  const most = all.length <= limit + 2 ? all.length : limit;
  const more = all.length > most && (
    <li>
      <Button
        kind="quiet"
        label={`and ${formatNumber(all.length - most)} more…`}
        run={() => setMost(most + MORE_ITEMS)}
      />
    </li>
  );
  return [all.slice(0, most), more] as const;
}

/** A list of messages that shows only the first few until expanded. */
export function MessageList({ of }: { of: readonly string[] }) {
  const [first, more] = useFirst(of);
  const named = useNamesIn(first);
  if (of.length === 0) return null;
  return (
    <ul className="sentences">
      {first.map((text, at) => (
        <li key={at}>
          <Text lines value={named(text)} />
        </li>
      ))}
      {more}
    </ul>
  );
}

/** Renders a preview and the equivalent `ctl` command. */
export function PreviewView({ forecast }: { forecast: PreviewResult }) {
  return useMemo(() => {
    const { plan, problems, clashes, actions, effects, risks, isComplete } = forecast;
    const { steps, skipped = [], notes = [], command = commandOf(steps) } = plan;
    const weight = weightOf(forecast);
    const said = describePreview(forecast);
    const isQuiet = notes.length + actions.length + effects.length === 0 && !plan.detail && !weight;
    return (
      <>
        {problems.length > 0 && (
          <div role="alert">
            <Notice tone="attention" title="The server would refuse this change">
              <MessageList of={said.refusals} />
            </Notice>
          </div>
        )}
        {risks.length > 0 && (
          <div role="alert">
            <Notice
              tone={unacknowledgedOf(forecast).length > 0 ? "attention" : "changing"}
              title="The change could strand machines or destroy data"
            >
              <MessageList of={said.risks} />
            </Notice>
          </div>
        )}
        {clashes.slice(0, FIRST_ITEMS).map((clash, at) => <ConflictNotice key={at} {...clash} />)}
        {skipped.length > 0 && (
          <Notice tone="changing" title={`${formatNumber(skipped.length)} skipped`}>
            <MessageList of={said.skipped} />
          </Notice>
        )}
        <div className="split forecast">
          <section className="stack tight" aria-label="Expected effects" tabIndex={0}>
            <div className="row">
              <h3>Expected effects</h3>
              {weight && (
                <Badge tone={weight === "dataLoss" ? "attention" : "changing"}>
                  {WEIGHT_WORDS[weight]}
                </Badge>
              )}
            </div>
            {said.warnings.length > 0 && (
              <Notice tone="changing">
                <MessageList of={said.warnings} />
              </Notice>
            )}
            <MessageList of={said.effects} />
            {effects.map((effect, at) => (
              <Configured
                key={at}
                title={said.configurations[at] ?? ""}
                effect={effect}
                isOpen={at < 3}
              />
            ))}
            {plan.detail}
            {!isComplete && (
              <p className="muted">The preview timed out, so this list is incomplete.</p>
            )}
            {isQuiet && isComplete && <p className="muted">No side effects expected.</p>}
          </section>
          <section className="stack tight" aria-label="Requested changes" tabIndex={0}>
            <h3>Requested changes{steps.length > 1 && `: ${count(steps.length, "step")}`}</h3>
            <Request plan={plan} />
          </section>
        </div>
        {command && (
          <div className="stack tight command">
            <h3>Equivalent command</h3>
            <Code text={command} label="Command" />
          </div>
        )}
      </>
    );
  }, [forecast]);
}

/** Removes namespace, type and ID, which the step's title already shows. */
function withoutName(document: string): string {
  return document.replace(/^metadata:\n(.*\n){3}/, "metadata:\n").replace(
    /^metadata:\n(?=spec)|^spec: \{\}\n/m,
    "",
  );
}

function Request({ plan }: { plan: Plan }) {
  const { steps } = plan;
  const [first, more] = useFirst(steps);
  // The documents of several new resources are mostly defaults and internal labels.
  const isOpen = ({ before, after }: Write, at: number): boolean =>
    after !== undefined && (at === 0 || steps.length <= 3) &&
    (before !== undefined || steps.length === 1 || dataOf(after) !== "");
  if (steps.length === 0) return <p className="muted">No changes to apply.</p>;
  return (
    <ul className="stack tight">
      {first.map((step, at) => (
        <li key={at}>
          {isWrite(step)
            ? (
              <details open={isOpen(step, at)}>
                <summary>
                  {step.type === MachineSetNode
                    ? <NodeTitle step={step} />
                    : <Text value={masked(plan, titleOf(step))} />}
                </summary>
                <Diff
                  before={masked(plan, withoutName(readableOf(step.type, step.before)))}
                  after={masked(plan, withoutName(readableOf(step.type, step.after)))}
                />
              </details>
            )
            : step.parts
            ? <Parts of={step.parts} />
            : <Text value={step.text} />}
        </li>
      ))}
      {more}
    </ul>
  );
}

function Parts({ of }: { of: readonly { text: string; diff: string }[] }) {
  const [first, more] = useFirst(of);
  return (
    <ul className="stack tight">
      {first.map(({ text, diff }, at) => (
        <li key={at}>
          {diff === "" ? <Text value={text} /> : (
            <details open={of.length === 1}>
              <summary>
                <Text value={text} />
              </summary>
              <Diff unified={withTimes(diff)} />
            </details>
          )}
        </li>
      ))}
      {more}
    </ul>
  );
}

/** Names the machine by its host name instead of its UUID. */
function NodeTitle({ step }: { step: Write }) {
  const name = useHostName(step.id);
  return <Text value={titleOf(name ? { ...step, name } : step)} />;
}

function Configured({ title, effect, isOpen }: { title: string; effect: Effect; isOpen: boolean }) {
  const named = useNamesIn([title]);
  return (
    <details open={isOpen}>
      <summary>
        <Text value={named(title)} />
      </summary>
      <Diff unified={effect.diff} label="Configuration diff" />
      <p className="muted">
        <Text lines value={effect.details} />
      </p>
    </details>
  );
}

function ConflictNotice({ write: { type, id, before, after }, theirs }: WriteConflict) {
  const actor = useCall(
    (api) => api.client(HistoryService).listChanges({ type: type.type, id, limit: 1 }),
    [theirs],
  ).value?.changes[0]?.actor;
  return (
    <div className="notice changing" role="alert">
      <strong>
        <Text
          value={`${id} was changed by ${actor && actor !== "anonymous" ? actor : "another user"}`}
        />{" "}
        <Time ms={writtenMs(theirs.metadata)} />
      </strong>
      <Conflict
        base={readableOf(type, before)}
        theirs={readableOf(type, theirs)}
        mine={readableOf(type, after)}
      />
    </div>
  );
}
