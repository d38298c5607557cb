// SPDX-License-Identifier: AGPL-3.0-or-later

/** What stands in the way, since when, and what comes next: `ctl explain`, live. @module */

import { type ReactNode, useState } from "react";
import type { Ref } from "../../../cosi/resource.ts";
import type { Explanation, Obstacle } from "../../../proto/gen/batuta/view_pb.ts";
import { readableLine } from "../../../resources/text/log_line.ts";
import { pathOf } from "../hooks/host.ts";
import { useMachineLog } from "../hooks/log.ts";
import { useTopic } from "../hooks/topic.ts";
import { Badge } from "../parts/badge.tsx";
import { CopyButton } from "../parts/button.tsx";
import { Load } from "../parts/load.tsx";
import { Code, Link, Text, Time } from "../parts/text.tsx";
import { count } from "../text/words.ts";

/** The server looks at no more. */
const MAX_REFS = 200;
const MAX_OBSTACLES = 20;
const MAX_UNFOLDED_STEPS = 5;
const LOG_LINES = 12;

/** Explains resources; equal reasons are added up. `brief` folds all chains. */
export function Why({ refs, brief = false, mayGo = false }: {
  refs: readonly Ref[];
  brief?: boolean;
  /** They are being removed: one that is missing has arrived. */
  mayGo?: boolean;
}) {
  const asked = refs.slice(0, MAX_REFS).map(({ namespace, type, id }) => ({ namespace, type, id }));
  const explanation = useTopic(
    asked.length === 0 ? undefined : {
      name: `why ${mayGo} ${JSON.stringify(asked)}`,
      what: { case: "explain", value: { refs: asked } },
      begin() {
        let last: Explanation | undefined;
        return {
          take: (content) => void (content.case === "explanation" && (last = content.value)),
          value() {
            const obstacles = last?.obstacles.filter(({ chain }) =>
              !(mayGo && chain[0]?.text.includes('" does not exist'))
            );
            return last && obstacles?.length ? { ...last, obstacles } : undefined;
          },
        };
      },
    },
  );
  return (
    <div className="stack tight">
      <Load
        of={explanation}
        what="the reasons"
        empty={
          <p>
            <Badge tone="running">Nothing waits for anything.</Badge>
          </p>
        }
      >
        {(found) =>
          found && (
            <>
              <ul className="list" aria-label="In the way now">
                {found.obstacles.slice(0, MAX_OBSTACLES).map((one, at) => (
                  <InTheWay key={one.reason} obstacle={one} isOpen={!brief && at === 0} />
                ))}
              </ul>
              <div className="row">
                <CopyButton text={found.text} label="Copy as text" />
                {found.obstacles.length > MAX_OBSTACLES && (
                  <span className="muted">
                    with {count(found.obstacles.length - MAX_OBSTACLES, "more reason")}
                  </span>
                )}
              </div>
            </>
          )}
      </Load>
      {refs.length > MAX_REFS && (
        <p className="muted">
          This is about the first {MAX_REFS} of {count(refs.length, "thing")}.
        </p>
      )}
    </div>
  );
}

function InTheWay({ obstacle, isOpen }: { obstacle: Obstacle; isOpen: boolean }) {
  const { reason, since, attempts, needsPerson, nextStep, command, chain, machine } = obstacle;
  return (
    <li className="stack tight">
      <strong>
        <Text lines value={reason} />
      </strong>
      <div className="row dotted muted">
        <Badge tone={needsPerson ? "attention" : "changing"}>
          {needsPerson ? "needs you" : "goes on by itself"}
        </Badge>
        {obstacle.count > 1 && <span>{count(obstacle.count, "time")}</span>}
        {since > 0 && (
          <span>
            began <Time ms={since * 1000} />
          </span>
        )}
        {attempts > 1 && <span>{count(attempts, "attempt")}</span>}
      </div>
      {nextStep && (
        <p>
          <Text value={nextStep} />
        </p>
      )}
      {command && <Code text={command} label="Command that helps" />}
      {chain.length > 0 && (
        <Fold
          title={`How it comes to this (${count(chain.length, "step")})`}
          isOpen={isOpen && chain.length <= MAX_UNFOLDED_STEPS}
        >
          <ol className="chain">
            {chain.map(({ text, ref }, at) => (
              <li key={at}>{ref ? <Link to={pathOf(ref)}>{text}</Link> : <Text value={text} />}</li>
            ))}
          </ol>
        </Fold>
      )}
      {machine && (
        <Fold title="Last lines of the machine's log">
          <LastLines machine={machine} />
        </Fold>
      )}
    </li>
  );
}

/** What is folded away subscribes to nothing. */
function Fold(
  { title, isOpen = false, children }: { title: string; isOpen?: boolean; children: ReactNode },
) {
  const [open, setOpen] = useState(isOpen);
  return (
    <details open={open} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>{title}</summary>
      {open && children}
    </details>
  );
}

function LastLines({ machine }: { machine: string }) {
  return (
    <Load of={useMachineLog(machine, LOG_LINES)} what="the log">
      {(lines) => (
        <Code
          label="Log"
          text={lines.map((line) => readableLine(line).trimEnd()).join("\n")}
        />
      )}
    </Load>
  );
}
