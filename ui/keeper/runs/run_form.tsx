// SPDX-License-Identifier: AGPL-3.0-or-later

/** The form that starts a scenario, or a drift check that needs input, on an incarnation. @module */

import { useMemo, useState } from "react";
import { both } from "../../core/connection/remote.ts";
import { path, useParam } from "../../core/hooks/shell.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { Card, Columns } from "../../core/parts/card.tsx";
import { Checkbox, Form, Select, TextField } from "../../core/parts/form.tsx";
import { Empty } from "../../core/parts/load.tsx";
import { Page } from "../../core/parts/page.tsx";
import { count } from "../../core/text/format.ts";
import {
  type Contract,
  type IncarnationWithHosts,
  type JsonObject,
  type RunStarted,
  type Scenario,
} from "../api/replies.ts";
import { useDenial, useQuery } from "../api/session.ts";
import { InputFields } from "../input/fields.tsx";
import { chooseScenario, useScenarios } from "../input/scenarios.ts";
import { useInput } from "../input/typed_input.ts";
import { Fetched } from "../parts/fetched.tsx";
import { Refusal, useSubmission } from "../parts/submit.tsx";
import { parseList } from "../parts/values.tsx";
import { useCheckedForm } from "./checked_forms.ts";
import { findBlocker, unfinishedCreationOf } from "./recovery.tsx";
import { useShowRun } from "./runs_table.tsx";

const OPTIONS = [
  ["limit_hosts", "Limit to hosts", "Names, covens or roles, such as web-*, !canary"],
  ["tags", "Only tags", ""],
  ["skip_tags", "Skip tags", ""],
  ["batch", "Batch size", "Hosts at a time, such as 5 or 25%"],
  ["max_failures", "Maximum failures", "No more batches start after this many hosts failed"],
] as const;

function RunPage({ name, isDrift }: { name: string; isDrift: boolean }) {
  const home = path`/incarnations/${name}`;
  const incarnation = useQuery<IncarnationWithHosts>(home);
  const { service, service_version: ref, hosts = [] } = incarnation.value ?? {};
  // An operator who may only check for drift may not list the scenarios of the incarnation.
  const mayRun = useDenial(name)("incarnation.run") === undefined;
  const source: Parameters<typeof useScenarios> = isDrift && !mayRun
    ? ["services", service, ref]
    : ["incarnations", name];
  const scenarios = useScenarios(...source);
  return (
    <Page
      title={isDrift ? "Check drift" : "Run a scenario"}
      crumbs={[{ label: "Incarnations", to: "/incarnations" }, { label: name, to: home }]}
      summary={service && `${service} at ${ref}, on ${count(hosts.length, "host")}`}
      help="soul-stack/web-interface#run-a-scenario"
    >
      <Fetched of={both(incarnation, scenarios)} what="the scenarios">
        {([incarnation, { items, reusable_input }]) => {
          const props = {
            incarnation,
            scenarios: items,
            reusable: reusable_input ?? incarnation.state,
          };
          if (isDrift) return <DriftForm {...props} />;
          if (items.length === 0) return <Empty title="This service has no scenario to run" />;
          return <RunForm {...props} />;
        }}
      </Fetched>
    </Page>
  );
}

export function RunFormScreen({ params: [name = ""] }: { params: readonly string[] }) {
  return <RunPage name={name} isDrift={false} />;
}

export function DriftFormScreen({ params: [name = ""] }: { params: readonly string[] }) {
  return <RunPage name={name} isDrift />;
}

interface FormProps {
  incarnation: IncarnationWithHosts;
  scenarios: readonly Scenario[];
  /** The values that the Keeper has for the input of `converge`. */
  reusable: JsonObject;
}

function RunForm({ incarnation, scenarios }: FormProps) {
  const { name } = incarnation;
  const [denial, submission] = [useDenial(name), useSubmission()];
  const showRun = useShowRun(name, denial);
  const [wanted, setWanted] = useParam("scenario");
  const [check, setCheck] = useParam("check");
  const [suggested] = useState(unfinishedCreationOf(incarnation) ?? "");
  const scenario = chooseScenario(scenarios, wanted || suggested);
  const [earlier, remember] = useCheckedForm();
  const input = useInput(scenario?.name, scenario?.input_schema, {
    current: scenario?.reusable_input,
    version: scenario?.input_version,
    state: incarnation.state,
  }, earlier?.drafts);
  const [skipsOffline, setSkipsOffline] = useState(earlier?.skipsOffline ?? false);
  const [options, setOptions] = useState(earlier?.options ?? {});
  const isDry = check !== "";
  const blocker = denial("incarnation.run") ?? findBlocker(incarnation, isDry);
  const start = (): void =>
    submission.send(async (client) => {
      const route = path`/incarnations/${name}/scenarios/${scenario?.name ?? ""}`;
      const { apply_id = "" } = await client.send<RunStarted>("POST", route, {
        input: input.value(),
        input_version: input.version,
        dry_run: isDry,
        skip_offline: skipsOffline || undefined,
        ...Object.fromEntries(
          Object.entries(options).map(([key, text]) => [
            key,
            key === "batch" || key === "max_failures" ? text.trim() || undefined : parseList(text),
          ]),
        ),
      });
      if (isDry) remember(apply_id, { drafts: input.drafts, options, skipsOffline });
      showRun(apply_id);
    });
  const aside = (
    <Card title="Options">
      <Checkbox
        label="Check mode"
        hint="Shows what would change, and changes nothing"
        value={isDry}
        onChange={(isOn) => setCheck(isOn ? "true" : "")}
      />
      <Checkbox label="Skip offline hosts" value={skipsOffline} onChange={setSkipsOffline} />
      {OPTIONS.map(([key, label, hint]) => (
        <TextField
          key={key}
          label={label}
          hint={hint}
          error={submission.errorAt(key)}
          value={options[key] ?? ""}
          onChange={(text) => setOptions({ ...options, [key]: text })}
        />
      ))}
    </Card>
  );
  return (
    <Form
      submit={isDry ? "Run in check mode" : "Run"}
      disabled={submission.busy || blocker}
      onSubmit={start}
    >
      {blocker && <Notice tone="changing">{blocker}</Notice>}
      <Columns aside={aside}>
        <Card title="Scenario">
          <Select
            label="Scenario"
            hint={scenario?.description}
            options={scenarios.map(({ name }) => name)}
            value={scenario?.name ?? ""}
            onChange={setWanted}
          />
        </Card>
        <Card title="Input">
          <InputFields key={scenario?.name} {...input.fields} submission={submission} />
        </Card>
      </Columns>
      <Refusal what="start the run" error={submission.error} />
    </Form>
  );
}

function DriftForm({ incarnation, scenarios, reusable }: FormProps) {
  const { name, state } = incarnation;
  const [denial, submission] = [useDenial(name), useSubmission()];
  const showRun = useShowRun(name, denial);
  const converge = scenarios.find(({ name }) => name === "converge");
  // The Keeper takes the other fields from the state and the last applied input, with their secrets.
  const missing = useMemo<Contract>(() =>
    Object.fromEntries(
      Object.entries(converge?.input_schema ?? {}).filter(([key]) => !Object.hasOwn(reusable, key)),
    ), [converge]);
  const input = useInput("converge", missing, { state });
  if (converge === undefined) {
    return (
      <Empty title="This service cannot be checked for drift">
        A drift check runs the scenario "converge" in check mode, and the service has no such
        scenario.
      </Empty>
    );
  }
  return (
    <Form
      submit="Check drift"
      disabled={submission.busy ||
        (denial("incarnation.check-drift") ?? findBlocker(incarnation, true))}
      onSubmit={() =>
        submission.send(async (client) => {
          const route = path`/incarnations/${name}/drift-checks`;
          const started = await client.send<RunStarted>("POST", route, { input: input.value() });
          showRun(started.apply_id ?? "");
        })}
    >
      <Card title="Input" summary="The fields of converge that have no stored value">
        <InputFields {...input.fields} submission={submission} />
      </Card>
      <Refusal what="check for drift" error={submission.error} />
    </Form>
  );
}
