import { h } from 'preact';
import { useId, useState } from 'preact/hooks';
import { failure, prose, row, type View } from './layout.ts';

export type Values = Readonly<Record<string, string>>;

interface FieldProps {
  readonly label: string;
  readonly name?: string;
  readonly help?: string;
  /** Renders a select; `''` is shown as the placeholder. */
  readonly options?: readonly string[] | undefined;
  /** Renders a textarea. */
  readonly rows?: number;
  readonly initial?: string;
  /** Set if the caller keeps the value. */
  readonly value?: string;
  readonly placeholder?: string;
  readonly required?: boolean;
  readonly type?: string;
  readonly autocomplete?: string;
  changed?(value: string): void;
}

export function Field({ label, help, options, initial, changed, ...attributes }: FieldProps): View {
  const id = useId();
  const [value, setValue] = useState(initial ?? options?.[0] ?? '');
  const onInput = (event: Event): void => {
    const now = (event.currentTarget as HTMLInputElement).value; // input, select and textarea all have `value`
    setValue(now);
    changed?.(now);
  };
  const tag: string = options ? 'select' : attributes.rows ? 'textarea' : 'input';
  const choices = options?.map((option) => h('option', { value: option }, option || attributes.placeholder));
  const described = help && `${id}-help`;
  return h(
    'div',
    { class: 'field' },
    h('label', { for: id }, label),
    h(tag, { value, ...attributes, id, onInput, autocapitalize: 'off', 'aria-describedby': described }, choices),
    help && h('small', { id: described }, prose(help)),
  );
}

interface FormProps {
  readonly action: string;
  readonly children?: View;
  /** Shown next to the submit button. */
  readonly beside?: View;
  /** @returns the message to show to the user */
  submit(values: Values): Promise<string>;
}

export function Form({ action, submit, children, beside }: FormProps): View {
  const [state, setState] = useState<{ isBusy?: boolean; told?: string; error?: Error }>({});
  const onSubmit = (event: Event & { currentTarget: HTMLFormElement }): void => {
    event.preventDefault();
    if (state.isBusy) return;
    setState({ isBusy: true });
    const values = [...new FormData(event.currentTarget)].map(([name, value]) => [name, `${value}`]);
    submit(Object.fromEntries(values)).then(
      (message) => setState({ told: message }),
      (error: Error) => setState({ error }),
    );
  };
  const button = h('button', { type: 'submit', 'aria-busy': state.isBusy }, action);
  const message = h('p', { class: 'good', role: 'status' }, state.told && prose(state.told));
  return h('form', { onSubmit }, children, row(button, beside, message), failure(state.error));
}
