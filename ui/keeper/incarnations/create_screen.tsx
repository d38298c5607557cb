// SPDX-License-Identifier: AGPL-3.0-or-later

/** The form that creates an incarnation, with the input of the service's create scenario. @module */

import { useState } from "react";
import { useDebounced } from "../../core/hooks/debounced.ts";
import { path, useShell } from "../../core/hooks/shell.ts";
import { Card, Columns } from "../../core/parts/card.tsx";
import { Form, Select, TextArea, TextField } from "../../core/parts/form.tsx";
import { Empty } from "../../core/parts/load.tsx";
import { Page } from "../../core/parts/page.tsx";
import { Code } from "../../core/parts/text.tsx";
import { count, formatList } from "../../core/text/format.ts";
import { withQuery } from "../api/client.ts";
import type { Listing, RunStarted, Soul } from "../api/replies.ts";
import { useDenial, useQuery } from "../api/session.ts";
import { InputFields } from "../input/fields.tsx";
import { useScenarios } from "../input/scenarios.ts";
import { useInput } from "../input/typed_input.ts";
import { Fetched } from "../parts/fetched.tsx";
import { Refusal, useSubmission } from "../parts/submit.tsx";
import { parseList } from "../parts/values.tsx";
import { runPath } from "../runs/runs_table.tsx";

interface Service {
  readonly name: string;
  readonly ref: string;
}

export function CreateScreen() {
  const services = useQuery<Listing<Service>>("/services?limit=1000");
  return (
    <Page
      title="Create incarnation"
      crumbs={[{ label: "Incarnations", to: "/incarnations" }]}
      summary="An instance of a service on a set of hosts"
      help="soul-stack/using-keeper#run-a-service"
    >
      <Fetched of={services} what="the services">
        {({ items }) =>
          items.length > 0
            ? <CreateForm services={items} />
            : (
              <Empty title="No services yet" help="soul-stack/using-keeper#run-a-service">
                <p>Register the Git repository of a service first.</p>
                <Code label="Command" text="soulctl service register NAME --git URL --ref main" />
              </Empty>
            )}
      </Fetched>
    </Page>
  );
}

/** Parses items of the form `NAME` or `NAME=ROLE`. */
function parseHosts(text: string): { sid: string; role: string | undefined }[] | undefined {
  return parseList(text.replace(/[ \t]*=[ \t]*/g, "="))?.map((item) => {
    const [sid = "", role] = item.split(/=(.*)/);
    return { sid, role };
  });
}

function CreateForm({ services }: { services: readonly Service[] }) {
  const { navigate } = useShell();
  const [denial, submission] = [useDenial(), useSubmission()];
  const [form, setForm] = useState({
    name: "",
    service: services[0]?.name ?? "",
    create_scenario: "",
    covens: "",
    hosts: "",
  });
  const bind = (key: keyof typeof form) => ({
    value: form[key],
    error: submission.errorAt(key),
    onChange(value: string) {
      submission.dismiss(key);
      setForm({ ...form, [key]: value });
    },
  });
  const scenarios = useScenarios("services", form.service);
  const creating = scenarios.value?.items.filter(({ kind }) => kind === "create") ?? [];
  const scenario = creating.find(({ name }) => name === form.create_scenario) ?? creating[0];
  const input = useInput(`${form.service} ${scenario?.name}`, scenario?.input_schema);
  const hosts = parseHosts(form.hosts);
  const coven = useDebounced(parseList(form.covens.toLowerCase())?.join() ?? "");
  const members = useQuery<Listing<Soul>>(
    coven && !hosts ? withQuery("/souls", { coven, limit: 1000 }) : undefined,
  );
  const sids = members.value?.items.filter(({ status }) => status !== "revoked").map(({ sid }) =>
    sid
  );
  const create = (): void =>
    submission.send(async (client) => {
      const { incarnation, apply_id } = await client.send<RunStarted>("POST", "/incarnations", {
        name: form.name.trim().toLowerCase(),
        service: form.service,
        create_scenario: scenario?.name,
        covens: parseList(form.covens.toLowerCase()),
        hosts,
        input: input.value(),
      });
      navigate(apply_id ? runPath(incarnation, apply_id) : path`/incarnations/${incarnation}`);
    });
  const aside = (
    <Card title="Hosts">
      <TextField
        {...bind("covens")}
        label="Covens"
        hint={sids && members.value
          ? `${
            count(members.value.total - members.value.items.length + sids.length, "host")
          } with all these covens${sids.length > 0 ? `: ${formatList(sids)}` : ""}`
          : "The hosts that have all these covens (group labels) become members"}
      />
      <TextArea
        {...bind("hosts")}
        label="Named hosts"
        hint="Used instead of the hosts of the covens. One per line: NAME, or NAME=ROLE"
      />
    </Card>
  );
  return (
    <Form
      submit="Create"
      disabled={submission.busy || denial("incarnation.create") ||
        !scenarios.value && "The scenarios of the service are not loaded"}
      onSubmit={create}
    >
      <Columns aside={aside}>
        <Card title="Incarnation">
          <TextField {...bind("name")} label="Name" required hint="Such as shop-prod" />
          <Select
            {...bind("service")}
            label="Service"
            options={services.map(({ name, ref }) => ({ value: name, label: `${name} at ${ref}` }))}
          />
          {creating.length > 1 && (
            <Select
              {...bind("create_scenario")}
              label="Create scenario"
              value={scenario?.name ?? ""}
              options={creating.map(({ name }) => name)}
            />
          )}
        </Card>
        <Card title="Input" summary={scenario?.description}>
          <Fetched of={scenarios} what="the scenarios">
            {() => <InputFields key={scenario?.name} {...input.fields} submission={submission} />}
          </Fetched>
        </Card>
      </Columns>
      <Refusal what="create the incarnation" error={submission.error} />
    </Form>
  );
}
