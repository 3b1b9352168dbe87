export class Graph {
  constructor(options?: { multigraph?: boolean; compound?: boolean });
  setGraph(options: object): void;
  setNode(id: string, label: object): void;
  setEdge(from: string, to: string, label: object): void;
  graph(): { width: number; height: number };
  node(id: string): { x: number; y: number; width: number; height: number };
  edge(from: string, to: string): { x: number; y: number; points: { x: number; y: number }[] };
}
export function layout(graph: Graph): void;
