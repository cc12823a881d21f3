//! Follows the definitions of a component: instantiate, alias, lower, lift.
//!
//! The component is valid, so its indices are in range and its names are defined. Types play no part, except those
//! of the imported functions.

use std::collections::BTreeMap;
use std::rc::Rc;

use wasmparser::component_types::{ComponentEntityType, ComponentFuncTypeId};
use wasmparser::types::Types;
use wasmparser::{
    CanonicalFunction, CanonicalOption, Chunk, ComponentAlias, ComponentExternalKind,
    ComponentInstance, ComponentOuterAliasKind, Instance, Parser, Payload, WasmFeatures,
};

use super::Import;
use super::module::CoreModule;
use super::plan::{Entry, Exports, HostFunction, Indices, Plan};
use crate::abi::Signature;
use crate::check::{FEATURES, ModuleError, validate};
use crate::wasi::{Interrupt, preview2};

/// How deeply components may be nested.
const DEPTH_MAX: usize = 8;

/// The interface that a handler may export to have its `start: func()` called before any request.
const STARTUP: &str = "onefold:service/startup@1.0.0";

/// Most exports that a refusal names.
const NAMED_MAX: usize = 3;

pub(super) fn plan(bytes: &[u8]) -> Result<(Plan<'_>, Entry), ModuleError> {
    let types = validate(bytes, FEATURES.union(WasmFeatures::COMPONENT_MODEL))?;
    let mut linker = Linker { types, plan: Plan::default(), scopes: Vec::new(), depth: 0 };
    let exports = linker.instantiate(Component { bytes, outer: None }, None)?;
    let entry = linker.entry(&exports)?;
    Ok((linker.plan, entry))
}

/// A definition on the level of components.
#[derive(Clone)]
enum Item<'a> {
    Module(Rc<CoreModule<'a>>),
    Component(Component<'a>),
    Instance(Rc<Items<'a>>),
    Function(Function<'a>),
    Type,
}

type Items<'a> = BTreeMap<String, Item<'a>>;

#[derive(Clone, Copy)]
struct Component<'a> {
    bytes: &'a [u8],
    /// The scope in which it was defined.
    outer: Option<usize>,
}

#[derive(Clone)]
enum Function<'a> {
    Host { interface: &'a str, name: Rc<str>, ty: ComponentFuncTypeId },
    Lifted { function: u32, post_return: Option<u32> },
}

/// The index spaces of one instance of a component.
#[derive(Default)]
struct Scope<'a> {
    outer: Option<usize>,
    core: Indices,
    core_instances: Vec<Exports<'a>>,
    modules: Vec<Rc<CoreModule<'a>>>,
    components: Vec<Component<'a>>,
    instances: Vec<Rc<Items<'a>>>,
    functions: Vec<Function<'a>>,
    exports: Items<'a>,
}

impl<'a> Scope<'a> {
    fn get(&self, kind: ComponentExternalKind, index: u32) -> Item<'a> {
        let index = index as usize;
        match kind {
            ComponentExternalKind::Module => Item::Module(self.modules[index].clone()),
            ComponentExternalKind::Component => Item::Component(self.components[index]),
            ComponentExternalKind::Instance => Item::Instance(self.instances[index].clone()),
            ComponentExternalKind::Func => Item::Function(self.functions[index].clone()),
            ComponentExternalKind::Type | ComponentExternalKind::Value => Item::Type,
        }
    }

    fn push(&mut self, item: Item<'a>) {
        match item {
            Item::Module(module) => self.modules.push(module),
            Item::Component(component) => self.components.push(component),
            Item::Instance(instance) => self.instances.push(instance),
            Item::Function(function) => self.functions.push(function),
            Item::Type => {}
        }
    }
}

struct Linker<'a> {
    types: Types,
    plan: Plan<'a>,
    scopes: Vec<Scope<'a>>,
    depth: usize,
}

impl<'a> Linker<'a> {
    /// Returns the exports of a new instance. The outermost component has no arguments, and imports from the host.
    fn instantiate(
        &mut self,
        component: Component<'a>,
        arguments: Option<&Items<'a>>,
    ) -> Result<Items<'a>, ModuleError> {
        self.plan.count(component.bytes.len())?;
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(composed());
        }
        let scope = self.scopes.len();
        self.scopes.push(Scope { outer: component.outer, ..Scope::default() });
        let mut parser = Parser::new(0);
        let mut offset = 0;
        while let Chunk::Parsed { consumed, payload } =
            parser.parse(&component.bytes[offset..], true)?
        {
            offset += consumed;
            match payload {
                Payload::ModuleSection { unchecked_range: range, .. } => {
                    offset = range.end;
                    let module = CoreModule::parse(&component.bytes[range])?;
                    self.scopes[scope].modules.push(Rc::new(module));
                }
                Payload::ComponentSection { unchecked_range: range, .. } => {
                    offset = range.end;
                    let inner = Component { bytes: &component.bytes[range], outer: Some(scope) };
                    self.scopes[scope].components.push(inner);
                }
                Payload::End(_) => break,
                payload => self.define(scope, payload, arguments)?,
            }
        }
        self.depth -= 1;
        Ok(std::mem::take(&mut self.scopes[scope].exports))
    }

    fn define(
        &mut self,
        scope: usize,
        payload: Payload<'a>,
        arguments: Option<&Items<'a>>,
    ) -> Result<(), ModuleError> {
        match payload {
            Payload::ComponentImportSection(section) => {
                for import in section {
                    let name = import?.name.name;
                    let item = match arguments {
                        Some(arguments) => named(arguments, name)?,
                        None => self.import(name)?,
                    };
                    self.scopes[scope].push(item);
                }
            }
            Payload::ComponentExportSection(section) => {
                let scope = &mut self.scopes[scope];
                for export in section {
                    let export = export?;
                    let item = scope.get(export.kind, export.index);
                    scope.push(item.clone());
                    scope.exports.insert(export.name.name.to_owned(), item);
                }
            }
            Payload::InstanceSection(section) => {
                for instance in section {
                    self.core_instance(scope, instance?)?;
                }
            }
            Payload::ComponentInstanceSection(section) => {
                for instance in section {
                    self.instance(scope, instance?)?;
                }
            }
            Payload::ComponentAliasSection(section) => {
                for alias in section {
                    self.alias(scope, &alias?)?;
                }
            }
            Payload::ComponentCanonicalSection(section) => {
                for function in section {
                    self.canonical(scope, function?)?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn import(&self, interface: &'a str) -> Result<Item<'a>, ModuleError> {
        let instance = match self.types.component_item_for_import(interface).map(|item| item.ty) {
            Some(ComponentEntityType::Type { .. }) => return Ok(Item::Type),
            Some(ComponentEntityType::Instance(id)) => &self.types[id],
            _ => return Err(other_world(interface)),
        };
        let mut items = Items::new();
        for (name, export) in instance.exports.iter() {
            let item = match export.ty {
                ComponentEntityType::Type { .. } => Item::Type,
                ComponentEntityType::Func(ty) => {
                    Item::Function(Function::Host { interface, name: name.as_str().into(), ty })
                }
                _ => return Err(other_world(interface)),
            };
            items.insert(name.clone(), item);
        }
        Ok(Item::Instance(Rc::new(items)))
    }

    fn core_instance(&mut self, scope: usize, instance: Instance<'a>) -> Result<(), ModuleError> {
        let scope = &mut self.scopes[scope];
        let exports = match instance {
            Instance::FromExports(exports) => scope.core.export(&exports)?,
            Instance::Instantiate { module_index, args } => {
                let module = &scope.modules[module_index as usize];
                let arguments: BTreeMap<_, _> = args
                    .iter()
                    .map(|argument| (argument.name, &scope.core_instances[argument.index as usize]))
                    .collect();
                let imported: Vec<_> = module
                    .imports
                    .iter()
                    .map(|import| arguments[import.module][import.name])
                    .collect();
                self.plan.instantiate(module, &imported)?
            }
        };
        scope.core_instances.push(exports);
        Ok(())
    }

    fn instance(
        &mut self,
        scope: usize,
        instance: ComponentInstance<'a>,
    ) -> Result<(), ModuleError> {
        let own = &self.scopes[scope];
        let exports = match instance {
            ComponentInstance::FromExports(exports) => exports
                .iter()
                .map(|export| (export.name.name.to_owned(), own.get(export.kind, export.index)))
                .collect(),
            ComponentInstance::Instantiate { component_index, args } => {
                let arguments = args
                    .iter()
                    .map(|argument| {
                        (argument.name.to_owned(), own.get(argument.kind, argument.index))
                    })
                    .collect();
                self.instantiate(own.components[component_index as usize], Some(&arguments))?
            }
        };
        self.scopes[scope].instances.push(Rc::new(exports));
        Ok(())
    }

    fn alias(&mut self, scope: usize, alias: &ComponentAlias<'a>) -> Result<(), ModuleError> {
        let own = &mut self.scopes[scope];
        match *alias {
            ComponentAlias::CoreInstanceExport { kind, instance_index, name } => {
                own.core.of_kind(kind)?.push(own.core_instances[instance_index as usize][name]);
            }
            ComponentAlias::InstanceExport { instance_index, name, .. } => {
                own.push(named(&own.instances[instance_index as usize], name)?);
            }
            ComponentAlias::Outer { kind, count, index } => {
                let kind = match kind {
                    ComponentOuterAliasKind::CoreModule => ComponentExternalKind::Module,
                    ComponentOuterAliasKind::Component => ComponentExternalKind::Component,
                    ComponentOuterAliasKind::CoreType | ComponentOuterAliasKind::Type => {
                        return Ok(());
                    }
                };
                let outer = (0..count).try_fold(scope, |inner, _| self.scopes[inner].outer);
                let item = self.scopes[outer.ok_or_else(composed)?].get(kind, index);
                self.scopes[scope].push(item);
            }
        }
        Ok(())
    }

    fn canonical(&mut self, scope: usize, function: CanonicalFunction) -> Result<(), ModuleError> {
        let own = &mut self.scopes[scope];
        let core_function = match function {
            CanonicalFunction::Lift { core_func_index, options, .. } => {
                let function = own.core.functions[core_func_index as usize];
                let post_return = Options::of(&options, &own.core)?.post_return;
                own.functions.push(Function::Lifted { function, post_return });
                return Ok(());
            }
            CanonicalFunction::Lower { func_index, options } => {
                let function = own.functions[func_index as usize].clone();
                let realloc = Options::of(&options, &own.core)?.realloc;
                self.lower(function, realloc)?
            }
            CanonicalFunction::ResourceDrop { .. } => {
                self.built_in("resource.drop", preview2::drop_resource)?
            }
            _ => {
                return Err(ModuleError::new(
                    "it defines resources of its own, as a library does; build it for the world wasi:http/proxy or wasi:cli/command",
                ));
            }
        };
        self.scopes[scope].core.functions.push(core_function);
        Ok(())
    }

    fn lower(&mut self, function: Function<'a>, realloc: Option<u32>) -> Result<u32, ModuleError> {
        let Function::Host { interface, name, ty } = function else { return Err(composed()) };
        let binding = if interface == preview2::onefold::INTERFACE {
            preview2::onefold::find(&name)
        } else {
            without_version(interface).and_then(|interface| preview2::find(interface, &name))
        };
        let signature = Signature::of(&self.types[ty], &self.types);
        let (binding, signature) = binding.zip(signature).ok_or_else(|| other_world(interface))?;
        let ty = signature.core_type();
        let allocator = realloc.map(|function| self.plan.allocator(function));
        let function = HostFunction::Preview2 { function: binding.function, signature, allocator };
        let name = name.trim_start_matches("[method]").trim_start_matches("[static]").to_owned();
        self.plan.import(Import { name, function, may_suspend: binding.may_suspend }, ty)
    }

    /// Imports a function that takes one integer.
    fn built_in(&mut self, name: &str, function: preview2::Function) -> Result<u32, ModuleError> {
        let signature = Signature::of_one_integer();
        let ty = signature.core_type();
        let function = HostFunction::Preview2 { function, signature, allocator: None };
        self.plan.import(Import { name: name.to_owned(), function, may_suspend: false }, ty)
    }

    /// A component that is a handler and a command is a handler: the other is an empty `main` of its toolchain.
    fn entry(&mut self, exports: &Items<'a>) -> Result<Entry, ModuleError> {
        if let Some((handle, post_return)) = lifted(exports, "wasi:http/incoming-handler", "handle")
        {
            let start = exports.get(STARTUP).and_then(|instance| function_of(instance, "start"));
            let startup = start.into_iter().flat_map(|(start, then)| [Some(start), then]).flatten();
            return Ok(Entry::Handler { handle, post_return, startup: startup.collect() });
        }
        if let Some((main, _)) = lifted(exports, "wasi:cli/run", "run") {
            let exit = self.built_in("run", |_, arguments| {
                Err(Interrupt::Exit(arguments[0].integer()? as u32))
            })?;
            return Ok(Entry::Command { main, exit: Some(exit) });
        }
        let names: Vec<_> = exports.keys().take(NAMED_MAX).map(String::as_str).collect();
        let names = if names.is_empty() { "nothing".to_owned() } else { names.join(", ") };
        Err(ModuleError::new(format_args!(
            "it is a component of another world: it exports {names}; build it for wasi:http/proxy or wasi:cli/command of WASI 0.2"
        )))
    }
}

/// The functions among the options of a lifted or lowered function.
#[derive(Default)]
struct Options {
    realloc: Option<u32>,
    post_return: Option<u32>,
}

impl Options {
    fn of(options: &[CanonicalOption], core: &Indices) -> Result<Self, ModuleError> {
        let mut found = Self::default();
        for option in options {
            match *option {
                CanonicalOption::Realloc(index) => {
                    found.realloc = Some(core.functions[index as usize])
                }
                CanonicalOption::PostReturn(index) => {
                    found.post_return = Some(core.functions[index as usize])
                }
                CanonicalOption::UTF8 | CanonicalOption::Memory(_) => {}
                _ => {
                    return Err(ModuleError::new(
                        "its strings are UTF-16; build it with the string encoding utf8",
                    ));
                }
            }
        }
        Ok(found)
    }
}

fn named<'a>(items: &Items<'a>, name: &str) -> Result<Item<'a>, ModuleError> {
    items.get(name).cloned().ok_or_else(composed)
}

/// The name of an interface whose version is 0.2.x. Release candidates had other functions.
fn without_version(interface: &str) -> Option<&str> {
    let (name, patch) = interface.split_once("@0.2.")?;
    patch.parse::<u32>().is_ok().then_some(name)
}

/// The core function behind an exported function, and its `post-return`.
fn lifted(exports: &Items<'_>, interface: &str, name: &str) -> Option<(u32, Option<u32>)> {
    let (_, item) =
        exports.iter().find(|(exported, _)| without_version(exported) == Some(interface))?;
    function_of(item, name)
}

fn function_of(item: &Item<'_>, name: &str) -> Option<(u32, Option<u32>)> {
    let Item::Instance(instance) = item else { return None };
    let Item::Function(Function::Lifted { function, post_return }) = instance.get(name)? else {
        return None;
    };
    Some((*function, *post_return))
}

fn other_world(interface: &str) -> ModuleError {
    ModuleError::new(format_args!(
        "it imports {interface}, which services do not have; build it for wasi:http/proxy or wasi:cli/command of WASI 0.2"
    ))
}

fn composed() -> ModuleError {
    ModuleError::new(
        "it is composed of components that call each other, which is not supported; build it as one component",
    )
}
