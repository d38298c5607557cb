// SPDX-License-Identifier: AGPL-3.0-or-later

/** The dialog that changes the name, the timing or the input of a schedule. @module */

import { useState } from "react";
import { CodedError } from "../../../lib/base/errors.ts";
import { TextArea } from "../../core/parts/form.tsx";
import type { Cadence } from "../api/replies.ts";
import { isMasked } from "../input/draft.ts";
import { RequestDialog } from "../parts/submit.tsx";
import { useTiming } from "./timing_fields.tsx";

function parseInput(text: string): unknown {
  try {
    return text.trim() === "" ? undefined : JSON.parse(text);
  } catch {
    // The parser's message would quote the text, which may have a secret.
    throw new CodedError("invalidArgument", 'The input must be JSON, such as {"port": 8080}');
  }
}

export function EditDialog(
  { route, cadence, onClose }: { route: string; cadence: Cadence; onClose(): void },
) {
  const { fields, value } = useTiming(cadence);
  const [input, setInput] = useState("");
  const keepsOwner = input.trim() === "" && (!cadence.input || isMasked(cadence.input));
  return (
    <RequestDialog
      title="Edit schedule"
      submit="Save"
      request={async (client) =>
        await client.send("PATCH", route, { ...value, input: parseInput(input) })}
      onClose={onClose}
    >
      {fields}
      <TextArea
        isSecret
        label="New input"
        hint="A JSON object that replaces the whole input. Leave it empty to keep the input."
        value={input}
        onChange={setInput}
      />
      <p className="muted">
        {keepsOwner
          ? `The jobs keep the permissions of ${cadence.run_as_aid}. To take them over, give the input again.`
          : "After you save, the jobs run with your permissions."}
      </p>
    </RequestDialog>
  );
}
