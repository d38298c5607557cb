// SPDX-License-Identifier: AGPL-3.0-or-later

/** Asks for the reason and the duration of a pause. @module */

import { useState } from "react";
import { listedNames } from "../../../lib/base/words.ts";
import { Dialog } from "../../core/parts/dialog.tsx";
import { Form, TextField } from "../../core/parts/form.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import { clusterOperatorRole } from "./cluster_view.ts";
import { parseDurationField } from "./duration_field.ts";
import { pauseProposal, type PauseScope } from "./verb_proposals.ts";

/** The dialog for some clusters, or for the global pause. */
export function PauseDialog(
  { scope, onClose }: { readonly scope: PauseScope; readonly onClose: () => void },
) {
  const propose = usePropose();
  const [reason, setReason] = useState("");
  const [length, setLength] = useState("");
  const { word, error } = parseDurationField(length);
  const preview = () =>
    propose({
      ...pauseProposal("pause", scope, { reason: reason.trim(), length: word }),
      onDone: onClose,
    });
  return (
    <Dialog
      title={`Pause ${scope === "all" ? "all clusters" : listedNames(scope)}`}
      onClose={onClose}
    >
      <Form
        submit="Preview"
        needs={scope === "all" ? "Operator" : clusterOperatorRole(scope[0] ?? "")}
        disabled={error}
        onSubmit={preview}
      >
        <p className="muted">
          Upgrades, configuration changes and repairs stop before their next machine.
          {scope === "all" &&
            " Release channels and git sources stop too. Backups and access go on."}
        </p>
        <TextField
          label="Reason"
          value={reason}
          onChange={setReason}
          hint="Shown to other users with your name."
        />
        <TextField
          label="Duration"
          value={length}
          onChange={setLength}
          error={error}
          hint="For example 30m or 2d. Leave empty to pause until someone resumes."
        />
      </Form>
    </Dialog>
  );
}
