export function h(type: any, props: any, ...children: any[]): object;
export function render(node: unknown, parent: Element): void;
