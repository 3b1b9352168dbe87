export function h(type: any, props: any, ...children: any[]): object;
export const Fragment: unknown;
export const options: { vnode?: (node: { type: unknown; props: unknown }) => void };
export function render(node: unknown, parent: Element): void;
