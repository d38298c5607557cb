// SPDX-License-Identifier: AGPL-3.0-or-later

/** Guides an operator from an empty Keeper to the first run. @module */

import type { ReactNode } from "react";
import { type Action, Button } from "../../core/parts/button.tsx";
import { Card } from "../../core/parts/card.tsx";
import { HelpLink } from "../../core/parts/help_link.tsx";
import { Icon } from "../../core/parts/icon.tsx";
import { Code } from "../../core/parts/text.tsx";
import { count } from "../../core/text/format.ts";
import type { Listing } from "../api/replies.ts";
import { useQuery } from "../api/session.ts";

interface StepProps {
  number: number;
  title: string;
  /** What the step has achieved. It replaces the instructions. */
  result?: string | false;
  isCurrent: boolean;
  children: ReactNode;
}

function Step({ number, title, result, isCurrent, children }: StepProps) {
  return (
    <li className={result ? "done" : undefined} aria-current={isCurrent ? "step" : undefined}>
      <span className="first-step-mark" aria-hidden="true">
        {result ? <Icon name="check" /> : number}
      </span>
      <div className="stack tight">
        <strong>{title}</strong>
        {result ? <p className="muted">{result}</p> : children}
      </div>
    </li>
  );
}

function useTotal(route: string): number {
  return useQuery<Listing<unknown>>(`${route}?limit=1`).value?.total ?? 0;
}

export function FirstSteps({ create }: { create: Action }) {
  const [hosts, services] = [useTotal("/souls"), useTotal("/services")];
  const current = [hosts, services, 0].indexOf(0) + 1;
  const step = (number: number) => ({ number, isCurrent: number === current });
  return (
    <Card title="Get started" summary="No incarnations yet" help="soul-stack/web-interface">
      <ol className="first-steps">
        <Step
          {...step(1)}
          title="Add a host"
          result={hosts > 0 && `${count(hosts, "host")} registered`}
        >
          <p className="muted">
            The command prints the token with which the host's agent joins.{" "}
            <HelpLink to="soul-stack/keeper#set-up-a-keeper-and-the-first-host" />
          </p>
          <Code
            label="Command that adds a host"
            text="soulctl souls create web-1.example.org --coven web"
          />
        </Step>
        <Step
          {...step(2)}
          title="Register a service"
          result={services > 0 && `${count(services, "service")} registered`}
        >
          <p className="muted">
            A service is a Git repository with scenarios.{" "}
            <HelpLink to="soul-stack/using-keeper#run-a-service" />
          </p>
          <Code
            label="Command that registers a service"
            text="soulctl service register NAME --git URL --ref main"
          />
        </Step>
        <Step {...step(3)} title="Create an incarnation">
          <p className="muted">
            An incarnation is a service on a set of hosts. Creating one starts its first run.
          </p>
          {current === 3 && (
            <div className="row">
              <Button label="Choose a service and hosts" kind="primary" run={create.run} />
            </div>
          )}
        </Step>
      </ol>
    </Card>
  );
}
