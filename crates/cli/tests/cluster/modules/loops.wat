;; A job whose mapper never ends.
(module
  (memory (export "memory") 1)
  (func (export "map") (loop $again (br $again)))
  (func (export "reduce")))
