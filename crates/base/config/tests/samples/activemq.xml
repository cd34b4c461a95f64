<broker/>
