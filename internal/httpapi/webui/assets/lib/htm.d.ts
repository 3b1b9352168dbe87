declare const htm: { bind(h: (type: any, props: any, ...children: any[]) => object): (strings: TemplateStringsArray, ...values: unknown[]) => any };
export default htm;
